package protection

import (
	"maps"
	"slices"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// noteHost notes whether a host has stored a point, so that the leader can replace one that keeps failing. err is nil
// if it has.
func (g *Guard) noteHost(w *guarded, host string, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	failing := map[string]workload.Failures{} // reports share the old map
	maps.Copy(failing, w.status.Failing)
	if err == nil {
		delete(failing, host)
	} else {
		failing[host] = workload.Failures{Count: failing[host].Count + 1, Why: err.Error()}
	}
	w.status.Failing = onlyOf(w.order, failing)
}

// onlyOf returns the failures of the hosts that an order names, or nil if there are none.
func onlyOf(order workerapi.Protection, failing map[string]workload.Failures) map[string]workload.Failures {
	failing = maps.Clone(failing)
	maps.DeleteFunc(failing, func(host string, _ workload.Failures) bool {
		return !slices.ContainsFunc(order.To, func(to workerapi.PointHost) bool { return to.Host == host })
	})
	if len(failing) == 0 {
		return nil
	}
	return failing
}
