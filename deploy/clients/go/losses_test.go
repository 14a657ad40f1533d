package main

import (
	"fmt"
	"testing"
	"time"
)

func TestMassLoss(t *testing.T) {
	for _, c := range []struct {
		players, sockets, lost int
		reason                 string
		isMass                 bool
	}{
		{10, 10, 10, "", true},
		{11, 11, 10, "ping-timeout", true},
		{9, 9, 9, "", false},
		{12, 12, 10, "", false},
		{1, 12, 12, "", false},
		{12, 12, 12, "background", false},
	} {
		g := &gateway{client: newClient("gateway", "test"), sessions: map[*session]bool{}}
		g.losses.lostAt = map[string]time.Time{}
		var sessions []*session
		for i := 0; i < c.sockets; i++ {
			sessions = append(sessions, g.open(fmt.Sprint("t1/", i), fmt.Sprint(i%c.players), func(*session) {}))
		}
		for _, s := range sessions[:c.lost] {
			s.close(c.reason)
		}
		if g.isUnreachable() != c.isMass {
			t.Errorf("%+v: the result is wrong", c)
		}
		g.open("t2/1", "new", func(*session) {})
		if g.isUnreachable() {
			t.Errorf("%+v: a new socket does not restart the heartbeats", c)
		}
	}
}
