package coordinator

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// crowd protects n workloads of 1 GiB on alpha, with copies on beta and gamma. Those have 6 GiB free, and use 1 GiB for each
// tree.
func (c *cluster) crowd(n int, length time.Duration) (names []string) {
	c.t.Helper()
	c.withHosts("alpha", "beta", "gamma")
	c.change(func() {
		for _, h := range c.world.hosts {
			h.points.memory, h.readFor = 1<<30, 300*time.Millisecond
		}
	})
	for i := range n {
		name := fmt.Sprint("w", i)
		names = append(names, name)
		c.run(name, "alpha")
		must(c.any().Protect(c.t.Context(), name, api.Protection{Every: time.Hour, Copies: 2, Lease: length}))(c.t)
	}
	for _, name := range names {
		c.waitFor(name+" has both copies", func() bool {
			newest := must(c.any().Workload(c.t.Context(), name))(c.t).Newest
			return newest != nil && len(newest.Hosts) == 2
		})
	}
	return names
}

// running counts the workloads that run, by host.
func (c *cluster) running(names []string) map[string]int {
	count := map[string]int{}
	for _, name := range names {
		count[c.world.runsOn(name)]++
	}
	return count
}

func TestFailoversAreSpreadAndOverfillNoHost(t *testing.T) {
	for n, each := range map[int]int{4: 2, 12: 5} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			names := c.crowd(n, lease.Default)
			for _, name := range names {
				id := must(c.leader().node.Workload(name))(t).Lease.ID
				if err := c.leader().node.Record(t.Context(), record.LeaseConfirm{Name: name, ID: id}); err != nil {
					t.Fatal(err)
				}
			}
			c.burns(c.world.hosts["alpha"])
			c.waitLong("each runs, or says that there is no room", func() bool {
				settled := 0
				for _, name := range names {
					why := reason.Find(must(c.any().Workload(t.Context(), name))(t).Reasons, reason.FailoverBlocked)
					if c.world.runsOn(name) != "" || strings.Contains(why.Text, "no room") && !strings.Contains(why.Text, "other recoveries") {
						settled++
					}
				}
				return settled == n
			})
			if got := c.running(names); got["beta"] != each || got["gamma"] != each {
				t.Errorf("%d workloads run so: %v", n, got)
			}
		})
	}
}

func TestRecoveriesByHandCountEachOther(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		names := c.crowd(11, 0)
		c.burns(c.world.hosts["alpha"])
		var all sync.WaitGroup
		for _, name := range names {
			all.Go(func() {
				if _, err := c.any().Recover(t.Context(), name, off); err != nil && !strings.Contains(err.Error(), "no room") {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if got := c.running(names); got["beta"] != 5 || got["gamma"] != 5 {
			t.Errorf("they run so: %v", got)
		}
	})
}

func TestASetIsRecoveredOnlyWhereAllOfItFits(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		names := c.crowd(3, 0)
		set := api.LabelRequest{Workloads: names, Set: map[string]string{api.SetLabel: "shop"}}
		if err := c.leader().node.Record(t.Context(), record.Label{LabelRequest: set}); err != nil {
			t.Fatal(err)
		}
		forTwo := 2 * workload.TreeNeed(workload.Memory{Distinct: 1 << 30})
		c.change(func() { c.world.hosts["beta"].free, c.world.hosts["gamma"].free = forTwo, forTwo })
		for _, host := range []string{"beta", "gamma"} {
			c.waitFor(host+" has reported that", func() bool {
				return slices.ContainsFunc(must(c.any().Hosts(t.Context()))(t), func(h api.Host) bool { return h.Name == host && h.Facts.MemoryFree == forTwo })
			})
		}
		c.burns(c.world.hosts["alpha"])
		_, err := c.any().Recover(t.Context(), names[0], off)
		if wantKind(t, "a set without room", err, errs.Refused); c.running(names)[""] != 3 {
			t.Errorf("they run so: %v", c.running(names))
		}
		c.change(func() { c.world.hosts["gamma"].free = 2 * forTwo })
		must(c.any().Recover(t.Context(), names[0], off))(t)
		if got := c.running(names); got["gamma"] != 3 {
			t.Errorf("they run so: %v", got)
		}
	})
}
