package placement

import (
	"fmt"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/workload"
)

func TestWhatMakesAHostTheBetterOne(t *testing.T) {
	wave := func(n int) func(*api.Host) { return func(h *api.Host) { h.DrainsNext = n } }
	load := func(cpus int) func(*api.Host) { return func(h *api.Host) { h.Facts.CPUs, h.Facts.Load1 = cpus, 4 } }
	total := func(n int64) func(*api.Host) { return func(h *api.Host) { h.Facts.MemoryTotal = n * gib } }
	lean := func(h *api.Host) { h.Facts.Lean = true }
	for why, hosts := range map[string][]api.Host{
		"a larger part is free":      {host("a", 100*gib, total(256)), host("b", 24*gib)},
		"less load by processor":     {host("a", 20*gib, load(4)), host("b", 16*gib, load(32))},
		"it is not drained":          {host("a", 30*gib, wave(5)), host("b", 8*gib)},
		"it is drained later":        {host("a", 30*gib, wave(1)), host("b", 8*gib, wave(2))},
		"it can give the store back": {host("a", 3*gib), host("b", 3*gib, lean)},
		"it need not":                {host("a", 4*gib, lean, total(4)), host("b", 5*gib)},
	} {
		if c := NewFleet(hosts).Choose(Question{}.Needing(workload.Memory{Distinct: 2 * gib}, true)); c.Now != "b" {
			t.Errorf("%s: %+v", why, c)
		}
	}
}

func TestOfManyHostsOneIsNamedForEachReason(t *testing.T) {
	hosts := []api.Host{host("off", gib, silent)}
	for i := range int64(1000) {
		hosts = append(hosts, host(fmt.Sprint("h", i), i<<20))
	}
	const want = "h999 (and 999 more like it): 999 MiB free, 1024 MiB needed; off: it is silent"
	if got, transient := NewFleet(hosts).WhyNot(Question{Memory: gib}); got != want || !transient {
		t.Errorf("got %q, passing %v", got, transient)
	}
}
