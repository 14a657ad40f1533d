// Replaces the Go example's main.go, so that a test can play the players and the dealer.
//
// It reads a command from each line of stdin, and writes what happens to stdout as JSON.
package main

import (
	"bufio"
	"encoding/json"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

var stdout sync.Mutex

func emit(line fields) {
	stdout.Lock()
	defer stdout.Unlock()
	line["at"] = float64(time.Now().UnixMicro()) / 1e6
	json.NewEncoder(os.Stdout).Encode(line)
}

func main() {
	if gap, err := time.ParseDuration(os.Getenv("MAX_GAP")); err == nil {
		maxGap = gap
	}
	e, g := startEngine(os.Args[1], "go"), startGateway(os.Args[2], "go")
	defer e.stop()
	defer g.stop()
	turns, isDead := map[string]*turn{}, map[string]*atomic.Bool{}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var command struct {
			Do, Table, Card string
			Seconds         float64
			Cards           []string
			Data            fields
		}
		if err := json.Unmarshal(lines.Bytes(), &command); err != nil {
			panic(err)
		}
		table, seat := command.Table, command.Table+"/1"
		switch command.Do {
		case "sit":
			e.takeOver(table)
			dead := new(atomic.Bool)
			isDead[table] = dead
			g.open(seat, "p1", func(s *session) {
				if !dead.Load() {
					go s.pong()
				}
			})
		case "unplug":
			isDead[table].Store(true)
		case "start":
			if command.Cards != nil {
				command.Data["kind"], command.Data["cards"] = "discard", command.Cards
			}
			t := &turn{seat: seat, seconds: command.Seconds, data: command.Data, show: func(end time.Time) {
				if !end.IsZero() {
					emit(fields{"table": table, "shown": float64(end.UnixMicro()) / 1e6})
				}
			}}
			turns[table] = t
			e.start(t)
			go func() {
				o := <-t.outcome
				emit(fields{"table": table, "by": o.by, "action": o.action, "card": o.card, "rule": o.rule})
			}()
		case "act":
			e.act(turns[table], "call", "")
		case "extend":
			e.extend(turns[table], command.Seconds)
		case "choose":
			e.choose(turns[table], command.Card)
		case "pause", "resume":
			e.setPaused(table, command.Do == "pause")
		case "flush":
			<-e.flushed()
			<-g.flushed()
		}
		emit(fields{"done": command.Do})
	}
}
