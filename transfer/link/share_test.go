package link_test

import (
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/transfer/link"
	"drover/transfer/link/linkserver"
)

func TestOnePeerCannotTakeWhatTheOthersNeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		s, stop := c.serve(pki.Coordinator("c1"), linkserver.Options{MaxConns: 32, MaxChannels: 5})
		go echo(s.Listener(link.ChannelAPI, all))
		open := func(who string) (net.Conn, *link.Pool, error) {
			pool := c.as(pki.Worker(who))
			conn, err := pool.Open(t.Context(), "c1:1", "coordinator", link.ChannelAPI)
			return conn, pool, err
		}
		refused := func(what, says string, err error) {
			t.Helper()
			if errs.KindOf(err) != errs.Unavailable || !strings.Contains(err.Error(), says) {
				t.Errorf("%s: %v", what, err)
			}
		}
		var greedy []*link.Pool
		for range 2 {
			_, pool, err := open("greedy")
			if err != nil {
				t.Fatal(err)
			}
			greedy = append(greedy, pool)
		}
		_, _, err := open("greedy")
		refused("a third connection", "worker:greedy has 2 connections already", err)
		for i := range 4 {
			_, err = greedy[i%2].Open(t.Context(), "c1:1", "coordinator", link.ChannelAPI)
			if i < 3 && err != nil {
				t.Errorf("channel %d: %v", i+3, err)
			}
		}
		refused("a sixth channel", "worker:greedy has too many channels open", err)
		conn, _, err := open("modest")
		if err != nil {
			t.Fatalf("another peer: %v", err)
		}
		exchange(t, conn, "hello")
		greedy[0].Close()
		synctest.Wait()
		if _, _, err := open("greedy"); err != nil {
			t.Errorf("once one of them is closed: %v", err)
		}
		stop()
	})
}

func TestWorkersLeaveRoomForCoordinatorsAndCallsForRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		s, stop := c.serve(pki.Coordinator("c1"), linkserver.Options{MaxConns: 1, MaxWorkers: 2, MaxChannels: 1})
		defer stop()
		go echo(s.Listener(link.ChannelAPI, all))
		go echo(s.Listener(link.ChannelRaft, all))
		for i, name := range []string{"a", "b", "c"} {
			if _, err := c.as(pki.Worker(name)).Open(t.Context(), "c1:1", "coordinator", link.ChannelAPI); (err == nil) != (i < 2) {
				t.Errorf("worker %d: %v", i+1, err)
			}
		}
		peer := c.as(pki.Coordinator("c2"))
		for i, kind := range []string{link.ChannelAPI, link.ChannelAPI, link.ChannelRaft} {
			if _, err := peer.Open(t.Context(), "c1:1", "coordinator", kind); (err == nil) != (i != 1) {
				t.Errorf("channel %d of a coordinator: %v", i+1, err)
			}
		}
	})
}
