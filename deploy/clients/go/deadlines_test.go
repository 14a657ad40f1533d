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

func TestUncoveredTurnKeepsItsAllowanceOnlyIfTheServiceHidItsBank(t *testing.T) {
	for name, c := range map[string]struct {
		seconds, bank            float64
		delay, stall             time.Duration
		isRepeat, keepsAllowance bool
	}{
		"late":            {bank: 600, delay: time.Minute, keepsAllowance: true},
		"prompt":          {bank: 600},
		"before the bank": {seconds: 600, bank: 600, delay: time.Minute},
		"without a bank":  {delay: time.Minute},
		"after a stall":   {bank: 600, delay: time.Minute, stall: time.Minute},
		"repeated":        {bank: 600, delay: time.Minute, isRepeat: true},
	} {
		e := &engine{client: newClient("engine", "test"), turns: map[string]*turn{}, tickedAt: time.Now()}
		open := &turn{seat: "t1/0", seconds: c.seconds, bank: c.bank, data: fields{"turn_id": "u1"}, show: func(time.Time) {}}
		notice := output{Type: "seatwarden.turn.uncovered.v1"}
		notice.Data.TableID, notice.Data.TurnID, notice.Data.Reason = "t1", "u1", "format"
		e.start(open)
		if c.isRepeat {
			e.observe(notice)
		}
		open.noticeDue = open.noticeDue.Add(-c.delay)
		e.tickedAt = e.tickedAt.Add(-c.stall)
		e.do(func() {})
		e.observe(notice)
		if allowance := e.allowance(open); (allowance > 0) != c.keepsAllowance {
			t.Errorf("%s: the allowance is %v", name, allowance)
		}
	}
}
