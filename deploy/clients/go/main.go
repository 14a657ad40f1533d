// A minimal backend: it plays one turn in which the player disconnects, and applies the decision.
//
//	go mod tidy && go run . ENGINE_URL [GATEWAY_URL]
//
// One URL is enough if its user has both roles, like the bundled user `backend`.
package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"log"
	"os"
	"sync"
	"time"
)

const (
	table = "example-go"
	seat  = table + "/1"
)

func main() {
	if len(os.Args) < 2 || len(os.Args) > 3 {
		fmt.Fprintln(os.Stderr, "usage: backend ENGINE_URL [GATEWAY_URL]")
		os.Exit(2)
	}
	ctx := context.Background()
	engineClient, err := newClient(os.Args[1], "engine", "example-go")
	check(err)
	gatewayClient, err := newClient(os.Args[len(os.Args)-1], "gateway", "example-go")
	check(err)
	engine, gateway := &publisher{client: engineClient}, &publisher{client: gatewayClient}

	hand, turn := newID(), newID() // Never reuse these ids.
	closed := make(chan bool)
	isOpen := true // Only the engine's consumer uses this.
	listen(ctx, engineClient, func(o output) {
		if o.Type != "seatwarden.decision.made.v1" || o.Data.TurnID != turn || !isOpen {
			return // This also ignores duplicates and decisions for closed turns.
		}
		isOpen = false
		fmt.Printf("%s, by the rule %s\n", o.Data.Action, o.Data.Rule)
		check(engine.publish(ctx, event{"turn.acted", seat, time.Now(), map[string]any{
			"hand_id": hand, "turn_id": turn, "action": o.Data.Action, "by": "decision",
		}}))
		close(closed)
	})
	listen(ctx, gatewayClient, func(output) {}) // A real gateway shows seat.changed countdowns.
	hasStarted.Store(true)
	stopGateway := startGateway(ctx, gatewayClient)
	defer stopGateway()

	session := map[string]any{"player_id": "p9", "session_id": newID()}
	check(gateway.publish(ctx, event{"player.connected", seat, time.Now(), session}))
	check(engine.publish(ctx, event{"turn.started", seat, time.Now(), map[string]any{
		"hand_id": hand, "turn_id": turn, "player_id": "p9", "turn_seconds": 2, "format": "cash",
		"to_call": 100, "contributed": 0, "pots": []int{150}, "big_blind": 100,
	}}))
	lastPong := time.Now() // A real gateway pings each socket every second.
	check(gateway.publish(ctx, event{"player.disconnected", seat, lastPong, session}))
	<-closed
	ended := map[string]any{"hand_id": hand}
	check(engine.publish(ctx, event{"hand.ended", table, time.Now(), ended}))
}

// listen handles a client's outputs in the background, and returns once its queue exists.
func listen(ctx context.Context, c client, handle func(output)) {
	subscribed := make(chan bool)
	var first sync.Once
	ready := func() { first.Do(func() { close(subscribed) }) }
	go func() {
		check(retry(ctx, "the consumer", func() error { return c.consume(ctx, handle, ready) }))
	}()
	<-subscribed
}

// startGateway sends heartbeats until stop is called, which reports the shutdown.
func startGateway(ctx context.Context, c client) (stop func()) {
	p := &publisher{client: c} // A separate publisher, so that no retry delays a heartbeat.
	check(p.heartbeat(ctx, "all")) // This waits in every shard's queue, even if no worker is running.
	done := make(chan bool)
	go func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				check(p.heartbeat(ctx, "heartbeat"))
			case <-done:
				return
			}
		}
	}()
	return func() {
		done <- true
		data := map[string]any{"gateway": c.source}
		check(p.publish(ctx, event{"gateway.reset", "", time.Now(), data}))
	}
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func newID() string {
	bytes := make([]byte, 16)
	if _, err := rand.Read(bytes); err != nil {
		panic(err)
	}
	return hex.EncodeToString(bytes)
}
