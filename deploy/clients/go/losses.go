package main

import (
	"log"
	"time"
)

// A mass loss is the loss of nearly all of a gateway's seated players at once (duty 18).
const (
	massLossPlayers  = 10
	massLossPercent  = 90
	massLossWindow   = 5 * time.Second
	massLossCooldown = 5 * time.Minute // A group of players can stage a mass loss.
)

// losses is what a gateway needs to detect a mass loss. The gateway's lock guards it.
type losses struct {
	lostAt        map[string]time.Time // By player, unless they have returned.
	reportedAt    time.Time
	isUnreachable bool // From a mass loss until a pong or a new socket.
}

// recordLoss reports a mass loss with a reset, if the loss of one session completes it.
func (g *gateway) recordLoss(player, reason string) {
	switch reason {
	case "closed", "background", "kicked", "left": // The socket was closed on purpose.
		delete(g.losses.lostAt, player)
	default:
		g.losses.lostAt[player] = time.Now()
	}
	if time.Since(g.losses.reportedAt) > massLossCooldown && g.hasMassLoss() && !g.isStopped {
		log.Printf("%s has lost nearly all its players at once", g.source)
		g.losses.reportedAt = time.Now()
		g.report(event{name: "gateway.reset", data: fields{"gateway": g.source}})
		// The remaining sockets have probably failed too, so report each only at its next pong.
		for s := range g.sessions {
			s.isReported = false
		}
	}
	// The last sockets of a mass loss may answer one more ping before they fail too.
	if time.Since(g.losses.reportedAt) < massLossWindow {
		g.losses.isUnreachable = true
	}
}

// hasMassLoss counts players instead of sessions, because one player can open any number of them.
func (g *gateway) hasMassLoss() bool {
	for player, lostAt := range g.losses.lostAt {
		if time.Since(lostAt) > massLossWindow {
			delete(g.losses.lostAt, player)
		}
	}
	if len(g.losses.lostAt) < massLossPlayers {
		return false
	}
	present := map[string]bool{}
	for s := range g.sessions {
		if s.disconnect == nil {
			present[s.player] = true
		}
	}
	lost := 0
	for player := range g.losses.lostAt {
		if !present[player] {
			lost++
		}
	}
	return lost >= massLossPlayers && 100*lost >= massLossPercent*(lost+len(present))
}

// isUnreachable reports whether a running gateway must send no heartbeat.
func (g *gateway) isUnreachable() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.losses.isUnreachable && !g.isStopped
}
