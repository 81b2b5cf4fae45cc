package doctor

import (
	"context"
	"errors"
	"path"
	"slices"

	"drover/internal/model/workload"
	"drover/worker/doctor/check"
	"drover/worker/driver/supervisor"
)

// uses notes that the tree is a client of another workload.
func (set *search) uses(server string) {
	if inv := &set.tree.Inv; !slices.Contains(inv.Uses, server) {
		inv.Uses = append(inv.Uses, server)
	}
}

// noteUnitOrder notes the workloads whose units systemd starts before the tree's.
func (set *search) noteUnitOrder(ctx context.Context, here []workload.Status) error {
	inv := &set.tree.Inv
	if inv.Unit == "" || len(here) < 2 {
		return nil
	}
	units, err := supervisor.Systemd(inv.Unit).StartsAfter(ctx)
	for _, unit := range units {
		if name := workloadOfProcess(unit, here); name != "" {
			inv.After = append(inv.After, name)
		}
	}
	return err
}

// workloadOfProcess returns the living workload that a unit runs, or "".
func workloadOfProcess(unit string, here []workload.Status) string {
	if i := slices.IndexFunc(here, func(w workload.Status) bool { return check.Alive(w.State) && path.Base(w.Cgroup) == unit }); i >= 0 {
		return here[i].Name
	}
	return ""
}

// setDependents returns the workloads that would stop with a service, if they are the only reason why its cold move was
// refused. It can move cold together with them.
func setDependents(refusal error, here []workload.Status) (names []string) {
	var stopped *supervisor.DependentsError
	if !errors.As(refusal, &stopped) {
		return nil
	}
	for _, unit := range stopped.Units {
		names = append(names, workloadOfProcess(unit, here))
	}
	if slices.Contains(names, "") {
		return nil
	}
	return names
}
