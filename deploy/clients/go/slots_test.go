package main

import (
	"encoding/json"
	"os"
	"testing"
)

func TestSlotsAreThoseOfTheSharedFile(t *testing.T) {
	text, err := os.ReadFile("../slots.json")
	if err != nil {
		t.Fatal(err)
	}
	var shared [][2]any
	if err := json.Unmarshal(text, &shared); err != nil {
		t.Fatal(err)
	}
	for _, one := range shared {
		table, slot := one[0].(string), uint32(one[1].(float64))
		if found := slotOf(table); found != slot {
			t.Errorf("%s: %d, must be %d", table, found, slot)
		}
	}
}
