package main

import (
	"encoding/json"
	"testing"
	"time"
)

func TestFallbackDoesNotDependOnGoTypes(t *testing.T) {
	type name string
	e := &engine{client: newClient("engine", "test"), turns: map[string]*turn{}}
	expect := func(want string, data fields) {
		started := &turn{seat: "t1/1", data: data, seconds: 600, show: func(time.Time) {}}
		e.start(started)
		if got := started.fallbackAction() + started.discard(); got != want {
			t.Errorf("%#v: got %s, want %s", data, got, want)
		}
	}
	for _, free := range []any{0, int64(0), uint32(0), 0.0, "0.00", json.Number("0")} {
		expect("check", fields{"to_call": free})
	}
	for _, bet := range []any{int64(1), "0.01", nil} {
		expect("fold", fields{"to_call": bet})
	}
	expect("discardAs", fields{"kind": name("discard"), "cards": []name{"As", "Kd"}, "chosen": name("As")})
}
