// A backend as small as it can be: one turn, on which the player is lost, and its decision.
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

const table = "ring-4"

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
	engine := &publisher{url: url, source: "/engines/ring-4", key: "engine"}
	gateway := &publisher{url: url, source: "/gateways/eu-4", key: "gateway"}

	hand := newID() // of it turn ids are made, which must never be used again
	turn, session := hand+"-1", newID()
	ready, closed := make(chan bool), make(chan bool)
	var first sync.Once
	isOpen := true // only the one goroutine that reads decisions looks at it

	play := func(made decision) error {
		if made.TurnID != turn || !isOpen {
			return nil // closed, or come before: dropped
		}
		fmt.Printf("%s, by the rule %s\n", made.Action, made.Rule)
		err := engine.say(ctx, "turn.acted", made.TableID, made.Seat, map[string]any{
			"hand_id": made.HandID, "turn_id": made.TurnID, "action": made.Action, "by": "decision",
		})
		if err == nil {
			isOpen = false
			close(closed)
		}
		return err
	}
	go readDecisions(ctx, url, "ring-go.decisions", play, func() { first.Do(func() { close(ready) }) })
	<-ready // first the queue, then the first event

	player := map[string]any{"player_id": "p9", "session_id": session}
	if err := gateway.say(ctx, "player.connected", table, 1, player); err != nil {
		return err
	}
	err := engine.say(ctx, "turn.started", table, 1, map[string]any{
		"hand_id": hand, "turn_id": turn, "player_id": "p9", "turn_seconds": 2, "format": "cash",
		"to_call": 100, "contributed": 0, "pots": []int{150}, "big_blind": 100,
	})
	if err != nil {
		return err
	}
	if err := gateway.say(ctx, "player.disconnected", table, 1, player); err != nil {
		return err
	}
	<-closed
	return engine.say(ctx, "hand.ended", table, 0, map[string]any{"hand_id": hand})
}

func newID() string {
	bytes := make([]byte, 16)
	if _, err := rand.Read(bytes); err != nil {
		panic(err)
	}
	return hex.EncodeToString(bytes)
}
