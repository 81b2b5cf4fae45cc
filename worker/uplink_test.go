package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// coordinator notes how it is told.
type coordinator struct {
	api.Coordinator
	err           error
	refusesPulses bool
	base          uint64
	told          []string
}

func (c *coordinator) Heartbeat(context.Context, api.Heartbeat) (api.HeartbeatReply, error) {
	c.told = append(c.told, "heartbeat")
	return api.HeartbeatReply{Pulses: c.err == nil}, c.err
}

func (c *coordinator) Pulse(_ context.Context, p api.Pulse) (api.PulseReply, error) {
	c.told = append(c.told, map[bool]string{true: "changes", false: "whole"}[p.Facts == nil && p.Workloads == nil])
	switch {
	case c.refusesPulses:
		return api.PulseReply{}, errs.New(errs.NotFound, "no such member")
	case p.Base != 0 && p.Base != c.base:
		return api.PulseReply{Again: true}, c.err
	}
	c.base = p.ID
	return api.PulseReply{}, c.err
}

// three returns a heart, and its coordinators in its order.
func three() (*Heart, []*coordinator) {
	h, all := &Heart{}, []*coordinator{{}, {}, {}}
	h.To = NewUplink("alpha", []string{"a", "b", "c"}, func(a string) api.Coordinator { return all[slices.Index(h.To.directory.Usual(), a)] })
	return h, all
}

func TestHostsAreSpreadOverTheCoordinators(t *testing.T) {
	orders := map[string]int{}
	for i := range 1200 {
		orders[fmt.Sprint(NewUplink(fmt.Sprint("h-", i), []string{"a", "b", "c"}, nil).inTurn())]++
	}
	for order, n := range orders {
		if len(orders) != 6 || n < 150 {
			t.Errorf("%s is rare: %v", order, orders)
		}
	}
}

func TestTheLastCoordinatorThatAnsweredIsAskedFirst(t *testing.T) {
	h, all := three()
	call := func() error {
		return h.To.Call(t.Context(), func(c api.Coordinator) error { _, err := c.Heartbeat(t.Context(), api.Heartbeat{}); return err })
	}
	down := errs.New(errs.Unavailable, "down")
	all[0].err, all[1].err = down, errs.New(errs.NotFound, "an answer")
	if call(); errs.KindOf(call()) != errs.NotFound || len(all[0].told) != 1 || len(all[2].told) != 0 {
		t.Errorf("they were told %v, %v, %v", all[0].told, all[1].told, all[2].told)
	}
	all[1].err, all[2].err = down, down
	if err := call(); errs.KindOf(err) != errs.Unavailable || strings.Count(err.Error(), "down") != 3 {
		t.Errorf("when none answers: %v", err)
	}
	all[0].err, all[1].err = nil, nil
	for i := 0; h.To.inTurn()[0] != h.To.directory.Usual()[0]; i++ {
		if h.Beat(t.Context(), api.Heartbeat{}); i > 100*homeEvery {
			t.Fatal("it never goes back to its first coordinator")
		}
	}
}

func TestAHeartSaysAsLittleAsTheLeaderNeeds(t *testing.T) {
	h, all := three()
	c := all[0]
	says := func(want string) {
		t.Helper()
		c.told = nil
		if _, _, err := h.Beat(t.Context(), api.Heartbeat{}); err != nil || strings.Join(c.told, " ") != want {
			t.Errorf("%v, %v; want %s", c.told, err, want)
		}
	}
	says("heartbeat")
	says("whole")
	says("changes")
	c.base = 0 // another leader
	says("changes whole")
	c.refusesPulses = true
	says("changes heartbeat")
	says("whole heartbeat")
}

func TestBeatsThatFailComeLessOftenAndApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		gaps, last := map[time.Duration]bool{}, time.Now().Add(-beatEvery)
		HeartPace(ctx, func() error {
			if gap := time.Since(last); gap < beatEvery || gap > beatEvery+maxBackOff {
				t.Errorf("a gap of %s", gap)
			}
			gaps[time.Since(last)], last = true, time.Now()
			return errs.New(errs.Unavailable, "down")
		})
		if len(gaps) < 20 {
			t.Errorf("no jitter: %v", gaps)
		}
	})
}
