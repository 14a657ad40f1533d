// A minimal backend: it plays one turn in which the player disconnects, and applies the decision.
//
//	go mod tidy && go run . amqp://user:password@host/vhost
package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"sync"
)

const table = "example-go"

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: backend amqp://user:password@host/vhost")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(url string) error {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	engine := &publisher{url: url, source: "/engines/example", role: "engine"}
	gateway := &publisher{url: url, source: "/gateways/example", role: "gateway"}

	hand := newID() // Turn ids derive from this and must never be reused.
	turn, session := hand+"-1", newID()
	ready, closed := make(chan bool), make(chan bool)
	var first sync.Once
	isOpen := true // Only the consumer goroutine uses this.

	apply := func(d decision) error {
		if d.TurnID != turn || !isOpen {
			return nil // Ignore duplicates and decisions for other turns.
		}
		fmt.Printf("%s, by the rule %s\n", d.Action, d.Rule)
		err := engine.publish(ctx, "turn.acted", d.TableID, d.Seat, map[string]any{
			"hand_id": d.HandID, "turn_id": d.TurnID, "action": d.Action, "by": "decision",
		})
		if err == nil {
			isOpen = false
			close(closed)
		}
		return err
	}
	go readDecisions(ctx, url, "example."+hand, apply, func() { first.Do(func() { close(ready) }) })
	<-ready // The queue must exist before the first turn starts.

	player := map[string]any{"player_id": "p9", "session_id": session}
	if err := gateway.publish(ctx, "player.connected", table, 1, player); err != nil {
		return err
	}
	err := engine.publish(ctx, "turn.started", table, 1, map[string]any{
		"hand_id": hand, "turn_id": turn, "player_id": "p9", "turn_seconds": 2, "format": "cash",
		"to_call": 100, "contributed": 0, "pots": []int{150}, "big_blind": 100,
	})
	if err != nil {
		return err
	}
	if err := gateway.publish(ctx, "player.disconnected", table, 1, player); err != nil {
		return err
	}
	<-closed
	return engine.publish(ctx, "hand.ended", table, 0, map[string]any{"hand_id": hand})
}

func newID() string {
	bytes := make([]byte, 16)
	if _, err := rand.Read(bytes); err != nil {
		panic(err)
	}
	return hex.EncodeToString(bytes)
}
