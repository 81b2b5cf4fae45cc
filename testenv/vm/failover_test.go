package vm_test

import (
	"regexp"
	"slices"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

// aWorkloadFailsOver cuts the power of a protected redis. It must answer at its address on beta, with what a point after the
// first has taken, and must not start again on alpha. Before that, alpha's worker is killed and started between two points.
func aWorkloadFailsOver(t *testing.T, s *site) {
	r := s.startRedis(t)
	change := func() string {
		t.Helper()
		digest, changed := r.change(t), time.Now()
		fixture.Await(t, s.Cluster, "a point has the change", fixture.Of((*client.Client).Points, "redis"), func(l api.PointList) bool {
			return slices.ContainsFunc(l.Points, func(p api.Point) bool { return p.Time.After(changed) })
		})
		return digest
	}
	s.Do(t, "protect", "redis", "--every", "2s")
	change()
	r.change(t) // the next worker's tracker has not seen this
	fixture.Check(t, s.Alpha.Restart(t.Context()))
	change()
	s.AwaitWorkload(t, "redis", "its points use "+s.tracker, func(w api.Workload) bool {
		p := w.Status.Points
		return p != nil && (p.Stops > 0) == (s.tracker == "softdirty")
	})
	s.Do(t, "protect", "redis", "--every", "2s", "--auto", "--lease", "5s")
	digest := change()
	s.AwaitWorkload(t, "redis", "it has a lease", func(w api.Workload) bool { return w.Lease != nil && w.Lease.Confirmed })

	fixture.Check(t, s.Alpha.Kill(t.Context()))
	s.AwaitWorkload(t, "redis", "it runs on beta", func(w api.Workload) bool { return w.Owner == "beta" && w.Status.State == workload.Running })
	r.has(t, digest)
	if s.tracker == "softdirty" { // the keeper has probed its engine too, and may run for years
		expect(t, s.Beta, `grep -ls '^link_type:.tracing' /proc/[0-9]*/fdinfo/* | cut -d/ -f3 | uniq | wc -l`, "1")
	}

	fixture.Check(t, s.Alpha.PowerOn(t.Context()))
	s.AwaitUp(t, "alpha")
	if copies := s.Alpha.Processes(regexp.MustCompile(`^redis-server`)); len(copies) > 0 {
		t.Errorf("alpha has started it again, as %v", copies)
	}
	s.Insist(t, "rm", "redis", "--force")
}
