package main

import (
	"encoding/json"
	"os"
	"testing"
)

func TestRoutingVectors(t *testing.T) {
	text, err := os.ReadFile("../slots.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors [][4]any
	if err := json.Unmarshal(text, &vectors); err != nil {
		t.Fatal(err)
	}
	for _, vector := range vectors {
		name := vector[0].(string)
		got := [4]any{name, float64(slotOf(name)), tokenOf(name), queueName("engine", name)}
		if got != vector {
			t.Errorf("got %v, want %v", got, vector)
		}
	}
}
