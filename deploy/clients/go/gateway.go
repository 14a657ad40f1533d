package main

import (
	"sync"
	"time"
)

const (
	interval = time.Second
	ttl      = 2500 * time.Millisecond
)

// maxGap is the longest time without a confirmed heartbeat after which the next heartbeat is enough to
// restore the sessions. After a longer time, they are reported again (duty 16).
var maxGap = time.Minute

// gateway reports sessions, and sends heartbeats on the same connection.
type gateway struct {
	*client
	mu        sync.Mutex // Also guards the fields of each session.
	sessions  map[*session]bool
	isStopped bool
	losses    losses
}

// session is one socket at one seat. It is live, lost or closed.
type session struct {
	gateway            *gateway
	seat, player, id   string
	disconnect         *event // Nil while the session is live.
	isReported         bool   // Whether the service counts the session as open.
	pongedAt, closedAt time.Time
	pongs              chan bool
}

// startGateway waits only for the first attempt to connect and send a heartbeat (duty 14).
func startGateway(urls, name string) *gateway {
	g := &gateway{client: newClient("gateway", name), sessions: map[*session]bool{}}
	g.losses.lostAt = map[string]time.Time{}
	go g.run(urls, func(output) {}) // Players get their countdowns from the engine (duty 6).
	go g.sendHeartbeats()
	<-g.startup.Done()
	return g
}

// open reports a player's socket at a seat, "<table>/<seat>" (duty 8). ping must not block.
func (g *gateway) open(seat, player string, ping func(*session)) *session {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := &session{gateway: g, seat: seat, player: player, pongedAt: g.now(), pongs: make(chan bool, 1)}
	g.sessions[s] = true
	g.losses.isUnreachable = false
	s.connect()
	go s.watch(ping)
	return s
}

// watch pings the socket until it is closed (duty 9).
func (s *session) watch(ping func(*session)) {
	for isOpen := true; isOpen; {
		next := time.After(interval)
		if len(s.pongs) > 0 {
			<-s.pongs // Discard a late answer to an earlier ping.
		}
		ping(s)
		// Wait in two parts. If this process stalls, the first wait can end while the pong is still
		// unread, and the second wait gives time to read it (duty 17).
		isLost := !s.awaitPong(1400*time.Millisecond) && !s.awaitPong(100*time.Millisecond)
		s.gateway.mu.Lock()
		if isLost && len(s.pongs) == 0 {
			s.lose("ping-timeout")
		}
		s.gateway.mu.Unlock()
		<-next
		s.gateway.mu.Lock()
		isOpen = s.closedAt.IsZero()
		s.gateway.mu.Unlock()
	}
}

func (s *session) awaitPong(timeout time.Duration) bool {
	select {
	case <-s.pongs:
		return true
	case <-time.After(timeout):
		return false
	}
}

// pong records the player's answer to a ping.
func (s *session) pong() {
	s.gateway.mu.Lock()
	defer s.gateway.mu.Unlock()
	if !s.closedAt.IsZero() {
		return
	}
	s.pongedAt = s.gateway.now()
	if len(s.pongs) == 0 {
		s.pongs <- true
	}
	s.gateway.losses.isUnreachable = false
	if !s.isReported {
		s.connect()
	}
}

// close reports that the socket has closed. The reason is "server-restart" only if the server
// closed it for its own shutdown (duty 18).
func (s *session) close(reason string) {
	s.gateway.mu.Lock()
	defer s.gateway.mu.Unlock()
	s.closedAt = time.Now()
	s.lose(reason)
}

// leave reports that the player has left the seat, and forgets the session (duty 16).
func (s *session) leave() {
	s.close("left")
	s.gateway.mu.Lock()
	defer s.gateway.mu.Unlock()
	delete(s.gateway.sessions, s)
}

func (s *session) connect() {
	s.id, s.disconnect, s.isReported = newID(), nil, true
	delete(s.gateway.losses.lostAt, s.player)
	data := fields{"player_id": s.player, "session_id": s.id}
	s.gateway.report(event{name: "player.connected", subject: s.seat, data: data})
}

func (s *session) lose(reason string) {
	if s.disconnect != nil {
		return
	}
	data := fields{"player_id": s.player, "session_id": s.id, "reason": reason}
	s.disconnect = &event{"player.disconnected", s.seat, data, s.pongedAt}
	s.isReported = false
	s.gateway.report(*s.disconnect)
	s.gateway.recordLoss(s.player, reason)
}

func (g *gateway) report(e event) {
	if !g.isStopped {
		g.publish(e)
	}
}

// sendHeartbeats does duties 14 to 16. It takes the sessions' lock before each heartbeat, so if the
// sessions' code stalls while it holds that lock, the heartbeats stop too (duty 17).
func (g *gateway) sendHeartbeats() {
	var statedOn *link
	var confirmedAt, savedAt time.Time
	key := "all"
	for ticker := time.NewTicker(interval); ; <-ticker.C {
		startedAt := time.Now()
		<-g.flushed()
		if g.isUnreachable() {
			continue
		}
		l := g.link.Load()
		if l != nil && (l != statedOn || time.Since(confirmedAt) > maxGap) {
			g.restate()
			<-g.flushed()
			statedOn, confirmedAt, key = l, time.Now(), "all"
		}
		_, heartbeat := g.encode(event{name: "gateway.heartbeat", data: fields{"ttl_seconds": ttl.Seconds()}})
		// Check for a stop only after encode has dated the heartbeat. Otherwise a heartbeat could be
		// dated after the reset that stop publishes.
		if !g.prune(savedAt) {
			return
		}
		if g.send(l, key, heartbeat) && time.Since(confirmedAt) <= maxGap {
			confirmedAt, savedAt, key = time.Now(), startedAt, "heartbeat"
		}
		if l != nil {
			g.endStartup()
		}
	}
}

// prune forgets the sessions that closed over a minute before savedAt, which is when the last confirmed
// heartbeat was started. It reports whether the gateway is still running.
func (g *gateway) prune(savedAt time.Time) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for s := range g.sessions {
		if !s.closedAt.IsZero() && savedAt.Sub(s.closedAt) > time.Minute {
			delete(g.sessions, s)
		}
	}
	return !g.isStopped
}

func (g *gateway) restate() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.report(event{name: "gateway.reset", data: fields{"gateway": g.source}})
	for s := range g.sessions {
		if s.disconnect == nil {
			s.connect()
		} else {
			g.report(*s.disconnect)
		}
	}
}

// stop ends every session as the operator's shutdown. Call it before closing the sockets (duty 18).
func (g *gateway) stop() {
	g.mu.Lock()
	g.report(event{name: "gateway.reset", data: fields{"gateway": g.source}})
	g.isStopped = true
	g.mu.Unlock()
	g.drain()
}
