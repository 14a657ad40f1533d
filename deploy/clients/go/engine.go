package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log"
	"math"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
)

const (
	tick            = 100 * time.Millisecond
	jitter          = 250 * time.Millisecond
	overdue         = 500 * time.Millisecond
	noticeDelay     = 1500 * time.Millisecond
	margin          = 15 * time.Second // How long after act_by a decision is still awaited (duty 21).
	maxCatchUp      = 15 * time.Second
	maxDecisionWait = 15 * time.Second
	maxFallbackWait = time.Minute
	timerOnly       = "timer-only" // The policy for the turns that their own policy does not cover.
)

// output holds the fields of the service's messages that this example uses.
type output struct {
	Type string
	Time time.Time
	Data struct {
		seatState
		TableID                                               string `json:"table_id"`
		RefusedID                                             string `json:"refused_id"`
		DefaultPolicy                                         string `json:"default_policy"`
		To, Trigger, Action, Card, Rule, Reason, Code, Detail string
		Paused                                                bool
		Seats                                                 []seatState
		Allowances                                            []struct {
			Policy  string
			Seconds float64
			Factor  float64 `json:"turn_time_factor"`
		}
	}
}

type seatState struct {
	Seat, Seq     int
	State, Engine string
	TurnID        string `json:"turn_id"`
	Until         time.Time
	ActBy         time.Time `json:"act_by"`
	Decision      *output
}

// engine ends each turn exactly once, even while the service is down.
type engine struct {
	*client
	mu        sync.Mutex       // Also guards the fields of each turn.
	turns     map[string]*turn // The open turns, by "<table>/<seat>".
	paused    map[string]bool
	takeovers map[string]chan bool
	policies  output // The latest table.state.
	tickedAt  time.Time
	catchUp   time.Duration // How much longer turns stay open after a stall.
}

// turn is a player's turn. Set the first group of fields, and call start.
//
// Its field moved is the total length of the turn's pauses and extensions, and waited is the time
// for which stalls have kept it open. isGivenUp means that no decision will come, because the turn
// is uncovered or refused. isUncovered means that the turn is uncovered, and that no failure or
// delay of the service has affected it. Such a turn gets no allowance.
type turn struct {
	seat          string
	seconds, bank float64
	data          fields          // The other fields of turn.started, in any types that encode as its JSON.
	show          func(time.Time) // Shows the countdown, or none for a zero time. It must not block.

	outcome                chan outcome
	startID                string
	seq                    int
	bankEnds, actBy        time.Time // The time bank's original end, and the latest act_by as announced.
	ends, shown            time.Time // The end of the countdown, and the last value passed to show.
	noticeDue              time.Time // After this, turn.uncovered is late.
	queryAt, lastQueryAt   time.Time
	moved, waited, retry   time.Duration
	decision               *output
	choiceConfirmed        *atomic.Pointer[time.Time] // Nil without a choice.
	isHeld, isPausedByPeer bool
	isGivenUp, isUncovered bool
	hasBankBegun           bool
}

type outcome struct{ by, action, card, rule string }

func startEngine(urls, name string) *engine {
	e := &engine{
		client: newClient("engine", name), turns: map[string]*turn{}, paused: map[string]bool{},
		takeovers: map[string]chan bool{}, tickedAt: time.Now(),
	}
	go e.run(urls, func(o output) { e.do(func() { e.observe(o) }) })
	go func() {
		for range time.Tick(tick) {
			e.do(func() {})
		}
	}()
	go func() {
		// Keep the allowances current. Every reply lists them (duty 21).
		for ; ; time.Sleep(10 * time.Second) {
			e.query("any")
			<-e.flushed()
		}
	}()
	return e
}

// do brings the turns' clocks up to date, makes a change, and then acts on each turn's deadlines.
func (e *engine) do(change func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	elapsed := now.Sub(e.tickedAt)
	e.tickedAt = now
	if lag := elapsed - tick; lag > overdue { // Duty 13.
		e.catchUp = shorter(e.catchUp+lag, maxCatchUp)
		for _, t := range e.turns {
			t.noticeDue = t.noticeDue.Add(elapsed)
		}
	} else {
		e.catchUp -= shorter(e.catchUp, elapsed)
	}
	for _, t := range e.turns {
		if e.paused[tableOf(t.seat)] {
			t.postpone(elapsed)
		}
		if t.bank > 0 && now.After(t.ends) {
			t.hasBankBegun = true
		}
	}
	change()
	for _, t := range e.turns {
		e.advance(t, now)
	}
}

// takeOver must return before the first turn at a table. It waits up to 3 s for the service (duty 22).
func (e *engine) takeOver(table string) (isPaused bool) {
	answered := make(chan bool)
	e.do(func() {
		e.takeovers[table] = answered
		delete(e.paused, table) // Another engine may have run the table since this one did.
	})
	go func() {
		for wait := time.Second; ; wait *= 2 {
			e.query(table)
			select {
			case <-answered:
				return
			case <-time.After(wait):
			}
		}
	}()
	select {
	case <-answered:
	case <-time.After(3 * time.Second):
	}
	e.do(func() {
		isPaused = e.paused[table]
		e.paused[table] = isPaused // A later reply must not pause a table that is already playing.
	})
	return isPaused
}

// start opens a turn (duty 4). Its outcome is sent to t.outcome.
func (e *engine) start(t *turn) {
	e.do(func() {
		if previous := e.turns[t.seat]; previous != nil {
			e.end(previous, outcome{})
		}
		if table := tableOf(t.seat); e.paused[table] { // Duty 5.
			e.publish(event{name: "table.paused", subject: table, data: fields{}})
		}
		t.data = normalize(t.data)
		t.data["turn_seconds"], t.data["time_bank_seconds"] = t.seconds, t.bank
		t.data["if_uncovered"] = timerOnly // Otherwise a tournament's turns would get no decision.
		t.startID = e.publish(event{name: "turn.started", subject: t.seat, data: t.data})
		t.noticeDue = time.Now().Add(noticeDelay)
		t.ends = time.Now().Add(duration(t.seconds))
		t.bankEnds, t.retry, t.outcome = t.ends.Add(duration(t.bank)), 2*time.Second, make(chan outcome, 1)
		e.turns[t.seat] = t
	})
}

// act ends a turn with the player's action, unless it has already ended.
func (e *engine) act(t *turn, action, card string) {
	e.do(func() { e.end(t, outcome{by: "player", action: action, card: card}) })
}

// extend, setPaused and choose apply a change at once, and report it (duty 5).
func (e *engine) extend(t *turn, seconds float64) {
	e.do(func() {
		t.postpone(duration(seconds))
		e.report(t, "turn.extended", fields{"seconds": seconds})
	})
}

func (e *engine) setPaused(table string, isPaused bool) {
	e.do(func() {
		if isPaused && !e.paused[table] && e.catchUp > 0 {
			// Otherwise the wait after a stall would run out during the pause (duty 13).
			for _, t := range e.turns {
				if tableOf(t.seat) == table {
					t.ends = later(t.ends, e.tickedAt.Add(e.catchUp))
				}
			}
		}
		e.paused[table] = isPaused
		name := map[bool]string{true: "table.paused", false: "table.resumed"}[isPaused]
		e.publish(event{name: name, subject: table, data: fields{}})
	})
}

func (e *engine) choose(t *turn, card string) {
	e.do(func() {
		e.report(t, "card.chosen", fields{"card": card})
		t.data["chosen"] = card
		confirmed := new(atomic.Pointer[time.Time])
		t.choiceConfirmed = confirmed
		e.enqueue(func() {
			now := time.Now()
			confirmed.Store(&now)
		})
	})
}

// stop cancels the open turns (duty 12).
func (e *engine) stop() {
	e.do(func() {
		for _, t := range e.turns {
			e.end(t, outcome{})
		}
	})
	e.drain()
}

// end closes a turn if it is open. The zero outcome cancels it (duty 4).
func (e *engine) end(t *turn, o outcome) {
	if e.turns[t.seat] != t {
		return
	}
	delete(e.turns, t.seat)
	if o.by == "" {
		e.report(t, "turn.cancelled", fields{})
	} else {
		e.report(t, "turn.acted", fields{"by": o.by, "action": o.action, "card": o.card, "player_id": t.data["player_id"]})
	}
	t.outcome <- o
}

func (e *engine) report(t *turn, name string, data fields) {
	data["hand_id"], data["turn_id"] = t.data["hand_id"], t.data["turn_id"]
	e.publish(event{name: name, subject: t.seat, data: data})
}

// advance shows the countdown, and once it has ended applies the decision, queries or falls back.
func (e *engine) advance(t *turn, now time.Time) {
	table, fallbackAt := tableOf(t.seat), e.fallbackAt(t)
	if t.isGivenUp && t.decision == nil && now.After(t.ends) {
		t.ends = later(t.ends, fallbackAt) // Duty 6.
	}
	if !e.paused[table] && !now.Before(t.ends) {
		if t.decision != nil {
			t.wait(now, e.catchUp, maxDecisionWait)
		} else if !now.Before(fallbackAt) {
			t.wait(now, e.catchUp, maxFallbackWait)
		}
	}
	var countdown time.Time
	switch {
	case e.paused[table]:
	case now.Before(t.ends):
		countdown = t.ends
	case t.decision != nil: // Duty 7.
		d := t.decision.Data
		if t.keepsChoice() {
			d.Card = t.discard()
		}
		e.end(t, outcome{"decision", d.Action, d.Card, d.Rule})
		return
	case now.Before(fallbackAt): // Duty 20.
		if now.After(later(t.ends, t.queryAt).Add(overdue)) {
			e.query(table)
			t.queryAt, t.retry = now.Add(t.retry), 2*t.retry
		}
	case !t.isGivenUp && t.lastQueryAt.Before(later(fallbackAt, t.ends)): // Duty 21.
		e.query(table)
		t.lastQueryAt = now
	case now.Sub(t.lastQueryAt) > time.Second:
		e.end(t, outcome{"fallback", t.fallbackAction(), t.discard(), ""})
		return
	}
	if !countdown.Equal(t.shown) {
		t.shown = countdown
		t.show(countdown)
	}
}

// fallbackAt returns the turn's fallback deadline, by the formula of duty 21.
func (e *engine) fallbackAt(t *turn) time.Time {
	return later(t.actBy.Add(margin), t.bankEnds.Add(e.allowance(t))).Add(t.moved)
}

func (e *engine) allowance(t *turn) time.Duration {
	if t.isUncovered {
		return 0
	}
	policy, _ := t.data["policy"].(string)
	if policy == "" {
		policy = e.policies.Data.DefaultPolicy
	}
	seconds := map[string]float64{}
	for _, a := range e.policies.Data.Allowances {
		seconds[a.Policy] = a.Seconds + a.Factor*t.seconds
	}
	if _, isListed := seconds[policy]; !isListed {
		return 300 * time.Second
	}
	// Only the service knows under which of the two policies the turn runs.
	return duration(math.Max(seconds[policy], seconds[timerOnly]))
}

func (e *engine) observe(o output) {
	d := o.Data
	if o.Type == "seatwarden.table.state.v1" {
		e.observeTable(o)
	}
	t := e.find(d.TableID, d.seatState)
	if t == nil {
		return
	}
	switch o.Type {
	case "seatwarden.decision.made.v1":
		t.decision = &o
		if t.moved > 0 { // The decision may have missed a pause or an extension (duty 7).
			t.ends = later(t.ends, t.bankEnds.Add(t.moved))
		}
		t.isHeld = t.isHeld || e.paused[d.TableID] || time.Until(t.ends) > jitter
	case "seatwarden.seat.changed.v1":
		t.isPausedByPeer = t.isPausedByPeer || d.Trigger == "table.paused"
		t.announce(d.To, d.seatState, o.Time)
	case "seatwarden.turn.uncovered.v1":
		// Skip a duplicate, which could count as late although the original was in time.
		if !t.isGivenUp {
			isLate := t.hasBankBegun && time.Now().After(t.noticeDue)
			t.isUncovered = !isLate && d.Reason != "failed" && d.Reason != "expired"
		}
		t.isGivenUp = true
	case "seatwarden.event.refused.v1":
		t.isGivenUp = t.isGivenUp || d.RefusedID == t.startID
	}
}

func (e *engine) observeTable(o output) {
	table := o.Data.TableID
	e.policies = o
	answered, isTakeover := e.takeovers[table]
	for _, s := range o.Data.Seats {
		switch t := e.find(table, s); {
		case isTakeover && s.TurnID != "" && s.Engine != e.source: // Duty 22.
			e.publish(event{name: "turn.cancelled", subject: seatOf(table, s), data: fields{"turn_id": s.TurnID}})
		case t == nil:
		case s.Decision != nil:
			e.observe(*s.Decision)
		case !o.Data.Paused:
			t.announce(s.State, s, o.Time)
		case t.isPausedByPeer:
			t.actBy = later(t.actBy, time.Now().Add(duration(t.seconds+t.bank)+e.allowance(t)))
		case !e.paused[table]:
			log.Printf("table %s is paused, but not by this engine", table)
		}
	}
	if isTakeover {
		if _, isKnown := e.paused[table]; !isKnown {
			e.paused[table] = o.Data.Paused
		}
		delete(e.takeovers, table)
		close(answered)
	}
}

// find returns the turn that a message is about, if it is open and undecided.
func (e *engine) find(table string, s seatState) *turn {
	if t := e.turns[seatOf(table, s)]; t != nil && t.data["turn_id"] == s.TurnID && t.decision == nil {
		return t
	}
	return nil
}

// announce moves the countdown to a message's deadlines (duty 6). The argument sent is the time at
// which the service created the message.
func (t *turn) announce(state string, s seatState, sent time.Time) {
	if s.Until.IsZero() {
		return
	}
	now := time.Now()
	local := func(date time.Time) time.Time { return now.Add(date.Sub(later(now, sent))) }
	t.actBy = later(t.actBy, local(s.ActBy))
	if s.Seq < t.seq {
		return
	}
	t.seq, t.queryAt = s.Seq, later(local(s.Until), now.Add(time.Second))
	deadline := s.ActBy
	if state == "acting" || state == "discarding" || state == "time_bank" {
		deadline = s.Until
	} else if state == "buffer" && s.ActBy.Equal(s.Until) {
		return
	}
	shortened := later(now.Add(deadline.Sub(sent)), now.Add(1500*time.Millisecond))
	if local(deadline).After(t.ends) {
		t.ends = local(deadline)
	} else if t.moved == 0 && shortened.Before(t.ends) {
		t.ends = shortened
	}
}

func (t *turn) fallbackAction() string {
	if action, ok := map[any]string{"discard": "discard", "bring_in": "post", "draw": "stand_pat"}[t.data["kind"]]; ok {
		return action
	} else if toCall, err := strconv.ParseFloat(fmt.Sprint(t.data["to_call"]), 64); err == nil && toCall == 0 {
		return "check"
	}
	return "fold"
}

// keepsChoice reports whether the player's chosen card replaces the decision's card. It does if the
// decision was held, or may have missed the choice. Otherwise the decision's card stands, because the
// policy can overrule a choice.
func (t *turn) keepsChoice() bool {
	if t.choiceConfirmed == nil {
		return false
	}
	at := t.choiceConfirmed.Load()
	return t.isHeld || at == nil || at.After(t.decision.Time)
}

// discard returns the chosen or else the rightmost card, or "" if the turn is not a discard.
func (t *turn) discard() (card string) {
	cards, _ := t.data["cards"].([]any)
	for _, each := range cards {
		if card = fmt.Sprint(each); card == t.data["chosen"] {
			break
		}
	}
	return card
}

func (t *turn) postpone(by time.Duration) {
	t.ends, t.moved = t.ends.Add(by), t.moved+by
}

// wait keeps a turn that is due open while the engine catches up after a stall, because the player's
// prompt may be unsent, or their action unread (duty 13).
func (t *turn) wait(now time.Time, catchUp, limit time.Duration) {
	if wait := shorter(catchUp, limit-t.waited); wait > 0 {
		t.ends, t.waited = now.Add(wait), t.waited+wait
	}
}

// normalize encodes data as JSON and decodes it again, so that its values have the types that this file
// expects. In an interface, int64(0) does not equal 0, and a value of a named string type equals no
// string. Without this step, a fallback would fold a player who could check, or who had to discard.
func normalize(data fields) (decoded fields) {
	body, err := json.Marshal(data)
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(body))
		decoder.UseNumber() // A float64 would round large amounts.
		err = decoder.Decode(&decoded)
	}
	if err != nil {
		panic(err)
	}
	return decoded
}

func seatOf(table string, s seatState) string { return fmt.Sprint(table, "/", s.Seat) }

func duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

func shorter(a, b time.Duration) time.Duration {
	if a < b {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
