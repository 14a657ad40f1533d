package main

import (
	"testing"
	"time"
)

func TestFallbackLeavesAMarginAfterActBy(t *testing.T) {
	actBy := time.Now()
	if margin := new(engine).fallbackAt(&turn{actBy: actBy}).Sub(actBy); margin != 15*time.Second {
		t.Errorf("the margin is %v", margin)
	}
}

func TestStallsKeepADueTurnOpenUpToALimit(t *testing.T) {
	for waits, decision := range map[int]*output{1: {}, 4: nil} {
		e := &engine{client: newClient("engine", "test"), turns: map[string]*turn{}, tickedAt: time.Now()}
		var shown time.Time
		due := &turn{seat: "t1/1", seconds: 600, data: fields{"to_call": 1}, show: func(end time.Time) { shown = end }}
		e.start(due)
		due.decision, due.isGivenUp = decision, decision == nil
		for stalls := 1; stalls <= waits+1; stalls++ {
			past := time.Now().Add(-time.Hour)
			e.tickedAt, due.ends, due.bankEnds = past, past, past
			e.do(func() {})
			if hasEnded := len(due.outcome) > 0; hasEnded != (stalls > waits) {
				t.Fatalf("after stall %d of %d, hasEnded is %v", stalls, waits+1, hasEnded)
			} else if left := shown.Sub(e.tickedAt); !hasEnded && left != 15*time.Second {
				t.Fatalf("after stall %d, the countdown shows %v", stalls, left)
			}
		}
	}
}

func TestPauseDoesNotUseUpTheWaitAfterAStall(t *testing.T) {
	e := &engine{client: newClient("engine", "test"), turns: map[string]*turn{}, paused: map[string]bool{}, tickedAt: time.Now()}
	due := &turn{seat: "t1/1", seconds: 600, data: fields{"to_call": 1}, show: func(time.Time) {}}
	e.start(due)
	due.decision = &output{}
	due.ends = time.Now()
	e.tickedAt = time.Now().Add(-time.Hour)
	e.setPaused("t1", true)
	e.catchUp = 0 // The pause outlasts it.
	e.setPaused("t1", false)
	if left := due.ends.Sub(e.tickedAt); left != maxCatchUp {
		t.Errorf("after the resume, the countdown shows %v", left)
	}
}
