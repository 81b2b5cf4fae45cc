package views

import (
	"context"
	"testing"
	"testing/synctest"

	"drover/coordinator/api"
	"drover/internal/errs"
)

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
			c := NewCluster(addresses, func(a string) api.Coordinator { return named{address: a} })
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
		c := NewCluster([]string{"first"}, func(a string) api.Coordinator { return named{address: does[a]} })
		c.Overview(t.Context(), api.OverviewQuery{})
		does["first"] = "down"
		if _, err := c.Overview(t.Context(), api.OverviewQuery{}); err != nil || c.Coordinator().(named).address != "joined" {
			t.Errorf("asks %v: %v", c.Coordinator(), err)
		}
	})
}

func TestAPortInUseIsAConflict(t *testing.T) {
	l, err := Listen("localhost:0", true)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := Listen(l.Addr().String(), true); errs.KindOf(err) != errs.Conflict {
		t.Errorf("got %v", err)
	}
}
