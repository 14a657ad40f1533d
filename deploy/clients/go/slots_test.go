package main

import (
	"encoding/json"
	"os"
	"testing"
)

func TestSlotOf(t *testing.T) {
	text, err := os.ReadFile("../slots.json")
	if err != nil {
		t.Fatal(err)
	}
	var vectors [][2]any
	if err := json.Unmarshal(text, &vectors); err != nil {
		t.Fatal(err)
	}
	for _, vector := range vectors {
		table, slot := vector[0].(string), uint32(vector[1].(float64))
		if got := slotOf(table); got != slot {
			t.Errorf("%s: got %d, want %d", table, got, slot)
		}
	}
}
