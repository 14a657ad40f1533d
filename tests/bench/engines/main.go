// An engine whose turns all expire. Usage: engine URL TURNS. See tests/bench/commands.py.
//
// It replaces the Go example's main.go.
package main

import (
	"fmt"
	"log"
	"os"
	"strconv"
	"time"
)

func main() {
	count, err := strconv.Atoi(os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	engine := startEngine(os.Args[1], "bench")
	defer engine.stop()
	turns := map[string]*turn{}
	for number := 0; number < count; number++ {
		table := fmt.Sprintf("go-%d", number)
		engine.takeOver(table) // This waits for a reply, and accounts for most of the elapsed time.
		turns[table] = &turn{
			seat: table + "/1", seconds: 1, show: func(time.Time) {},
			data: fields{
				"hand_id": "h1", "turn_id": newID(), "player_id": "player-" + table, "format": "cash",
				"to_call": 100, "contributed": 0, "pots": []int{150}, "big_blind": 100, "connected": false,
			},
		}
		engine.start(turns[table])
	}
	for table, t := range turns {
		result := <-t.outcome
		fmt.Printf("%s by %s\n", result.action, result.by)
		engine.publish(event{name: "hand.ended", subject: table, data: fields{"hand_id": "h1"}})
	}
}
