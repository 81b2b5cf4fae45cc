package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// answering is a coordinator that says what it was told to, after a while.
type answering struct {
	api.Coordinator
	name   string
	after  time.Duration
	leader string
	err    error
}

func (a answering) Cluster(ctx context.Context) (api.ClusterStatus, error) {
	select {
	case <-time.After(a.after):
		return api.ClusterStatus{Leader: a.leader}, a.err
	case <-ctx.Done():
		return api.ClusterStatus{}, ctx.Err()
	}
}

func TestTheFirstThatKnowsALeaderIsAsked(t *testing.T) {
	gone := errs.New(errs.Unavailable, "connection refused")
	stranger := errs.New(errs.Forbidden, "your key is not known").WithNext("ask an admin")
	for _, c := range []struct {
		why  string
		all  map[string]answering
		want string        // who is asked; "" is nobody
		says string        // what the error says then
		kind errs.Kind     // and its kind
		took time.Duration // at most
	}{
		{"the first is well", map[string]answering{"a": {leader: "x"}, "b": {leader: "x"}}, "a", "", 0, 0},
		{"the first is gone", map[string]answering{"a": {err: gone}, "b": {leader: "x"}}, "b", "", 0, 0},
		{"the first is silent", map[string]answering{"a": {after: time.Hour}, "b": {leader: "x"}}, "b", "", 0, headStart},
		{"two are silent", map[string]answering{"a": {after: time.Hour}, "b": {after: time.Hour}, "c": {leader: "x"}}, "c", "", 0, 2 * headStart},
		{"the first was cut off from the others", map[string]answering{"a": {}, "b": {leader: "x"}}, "b", "", 0, 0},
		{"the first is slow and the second slower", map[string]answering{"a": {after: time.Second, leader: "x"}, "b": {after: time.Hour}}, "a", "", 0, time.Second},
		{"nobody leads", map[string]answering{"a": {}, "b": {err: gone}}, "", "a knows no leader", errs.Unavailable, 0},
		{"all are silent", map[string]answering{"a": {after: time.Hour}, "b": {after: time.Hour}}, "", "does not answer", errs.Unavailable, answerWithin},
		{"the key is unknown where anybody answers", map[string]answering{"a": {err: gone}, "b": {err: stranger}}, "", "your key is not known", errs.Forbidden, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var addresses []string
			for _, a := range []string{"a", "b", "c"} {
				if _, ok := c.all[a]; ok {
					addresses = append(addresses, a)
				}
			}
			began := time.Now()
			got, err := NewFinder(addresses, func(address string) api.Coordinator {
				one := c.all[address]
				one.name = address
				return one
			}).Find(t.Context())
			if took := time.Since(began); took > c.took {
				t.Errorf("%s: it took %s", c.why, took)
			}
			switch {
			case c.want == "" && (err == nil || !strings.Contains(err.Error(), c.says) || errs.KindOf(err) != c.kind || errs.NextOf(err) == ""):
				t.Errorf("%s: got %v", c.why, err)
			case c.want != "" && (err != nil || got.(answering).name != c.want):
				t.Errorf("%s: got %v, %v", c.why, got, err)
			}
			synctest.Wait()
		})
	}
}

func TestAnInterruptedSearchDoesNotBlameTheCoordinators(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	_, err := NewFinder([]string{"a", "b"}, func(string) api.Coordinator { return answering{after: time.Hour} }).Find(ctx)
	if !errors.Is(err, context.Canceled) || errs.NextOf(err) != "" {
		t.Errorf("%v, and next: %s", err, errs.NextOf(err))
	}
}

func TestAMembersUserIsNotToldToMakeACluster(t *testing.T) {
	if err := noCluster(true); strings.Contains(errs.NextOf(err), "make a cluster") || errs.KindOf(err) != errs.Invalid {
		t.Errorf("%v: %s", err, errs.NextOf(err))
	}
}

// named is a coordinator that behaves as its address says.
type named struct {
	api.Coordinator
	address string
}

func (n named) Overview(ctx context.Context, _ api.OverviewQuery) (o api.Overview, err error) {
	switch n.address {
	case "hangs":
		<-ctx.Done()
		return o, ctx.Err()
	case "down":
		return o, errs.New(errs.Unavailable, "down")
	case "refuses":
		return o, errs.New(errs.Forbidden, "refuses")
	case "leads", "joined":
		o.Cluster.Leader, o.Cluster.Coordinators = n.address, []api.CoordinatorState{{Address: "joined"}}
	}
	o.Cluster.Name = n.address
	return o, nil
}

func TestTheMostTellingAnswerWins(t *testing.T) {
	for want, addresses := range map[string][]string{
		"leads":   {"hangs", "down", "alone", "refuses", "leads"},
		"alone":   {"down", "alone", "refuses", "hangs"},
		"refuses": {"down", "refuses", "hangs"},
		"no coordinator answers: hangs timed out": {"hangs"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := NewFinder(addresses, func(a string) api.Coordinator { return named{address: a} })
			o, err := c.Overview(t.Context(), api.OverviewQuery{})
			if o.Cluster.Name != want && (err == nil || err.Error() != want) {
				t.Errorf("%v: got %q, %v", addresses, o.Cluster.Name, err)
			}
		})
	}
}

func TestACoordinatorThatJoinedLaterTakesOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		does := map[string]string{"first": "leads", "joined": "joined"}
		c := NewFinder([]string{"first"}, func(a string) api.Coordinator { return named{address: does[a]} })
		c.Overview(t.Context(), api.OverviewQuery{})
		does["first"] = "down"
		if _, err := c.Overview(t.Context(), api.OverviewQuery{}); err != nil || c.Coordinator().(named).address != "joined" {
			t.Errorf("asks %v: %v", c.Coordinator(), err)
		}
	})
}
