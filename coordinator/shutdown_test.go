package coordinator

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/reason"
	"drover/internal/wait"
	"drover/transfer/link"
)

func TestAHostHasItselfDrainedOnlyIfItIsAllowedTo(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.addHost("beta")
		c.run("db", "alpha")
		says := func(step api.ShutdownStep) (string, error) {
			return c.leader().API().Shutdown(link.WithPeer(t.Context(), pki.Worker("alpha")), step)
		}
		stands := func(when, on string, cordoned bool) {
			t.Helper()
			must(0, c.any().WatchPlan(t.Context(), "shutdown-alpha", func(api.Plan) error { return nil }))(t)
			if h := must(c.leader().node.Host("alpha"))(t); h.Cordoned != cordoned || c.world.runsOn("db") != on {
				t.Errorf("%s: db is on %q, and alpha is %+v", when, c.world.runsOn("db"), h)
			}
		}
		copies := func(d time.Duration) {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			alpha.copyFor = d
		}
		for _, step := range []api.ShutdownStep{api.ShutdownBegins, api.ShutdownOver} {
			_, err := says(step)
			wantKind(t, "without the label", err, errs.Refused)
		}
		must(0, c.any().Label(t.Context(), api.LabelRequest{Hosts: []string{"alpha"}, Set: labels.Set{api.ShutdownLabel: "yes"}}))(t)

		copies(5 * time.Second)
		c.startUnits("alpha", "mail") // a shutdown is not refused for it
		must(says(api.ShutdownBegins))(t)
		must(says(api.ShutdownBegins))(t)
		c.waitFor("it moves", func() bool { return must(c.leader().node.Workload("db"))(t).Migration != "" })
		wait.Sleep(t.Context(), time.Second)
		must(says(api.ShutdownLate))(t)
		stands("out of time", "alpha", true)
		must(says(api.ShutdownOver))(t)
		stands("started again", "alpha", false)

		must(c.any().Cordon(t.Context(), "alpha", true))(t)
		must(says(api.ShutdownBegins))(t)
		stands("drained", "beta", true)
		if p := must(c.any().Plan(t.Context(), "shutdown-alpha"))(t); reason.Find(p.Reasons, reason.ServicesUnmanaged).Code == "" {
			t.Errorf("the drain does not name the unmanaged service: %+v", p)
		}
		must(says(api.ShutdownOver))(t)
		stands("with an operator's cordon", "beta", true)
	})
}
