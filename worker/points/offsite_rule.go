package points

import (
	"context"
	"fmt"
	"slices"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/model/retention"
	"drover/internal/schedule"
	workerapi "drover/worker/api"
	"drover/worker/repository"
)

const (
	// farWaste is the share of an off-site pack that may be unused. Thinning it means to fetch and send it.
	farWaste = 0.3
	// lastStays is how old the point after the last one of a tree or an epoch must be before that may go by the rule.
	lastStays = 7 * 24 * time.Hour
)

// tidyOffsite removes the points that the rule does not keep now that newest is there. all lists the points there.
func tidyOffsite(ctx context.Context, far *repository.Repository, all []repository.Snapshot, newest workerapi.Point, ring *atrest.Key, keep retention.Rule) error {
	opened, snapshots := openedBy(ring, newest.Workload, all)
	for _, p := range expiredOffsite(opened, newest, keep, time.Now()) {
		if err := far.Remove(ctx, snapshots[p.Dir]); err != nil {
			return err
		}
	}
	return far.Prune(ctx, repository.Pruning{Key: ring, Waste: farWaste, Shared: true})
}

// openedBy returns the points among a workload's snapshots that its keys open, and their snapshots by Dir.
func openedBy(ring *atrest.Key, name string, all []repository.Snapshot) (opened []workerapi.Point, snapshots map[string]repository.Snapshot) {
	snapshots = map[string]repository.Snapshot{}
	for _, t := range all {
		if p := offsitePoint(name, t); ring.For(t.Key) != nil {
			opened, snapshots[p.Dir] = append(opened, p.Point), t
		}
	}
	return opened, snapshots
}

// damageAmong describes the newest damaged point that may be of the same branch as own, or returns "".
func damageAmong(all []repository.Snapshot, own workerapi.Point, ring *atrest.Key) (damage string) {
	for _, t := range all {
		if p := offsitePoint(own.Workload, t); p.Damage != "" && ring.For(t.Key) != nil && (p.Time.IsZero() || p.Branch.Equal(own.Branch)) {
			damage = fmt.Sprintf("%s: %s", p.Dir, p.Damage)
		}
	}
	return damage
}

// leadingTo returns the readable points of newest's branch that come before it, the oldest first. Another branch may be
// that of a cluster that still counts on its points.
func leadingTo(all []workerapi.Point, newest workerapi.Point) []workerapi.Point {
	own := slices.DeleteFunc(slices.Clone(all), func(p workerapi.Point) bool {
		return !p.Branch.Equal(newest.Branch) || p.Time.IsZero() || compare(p, newest) >= 0
	})
	slices.SortFunc(own, compare)
	return own
}

// expiredOffsite returns the points at a target that may go once newest is there, the oldest first.
func expiredOffsite(there []workerapi.Point, newest workerapi.Point, keep retention.Rule, now time.Time) []workerapi.Point {
	all := append(leadingTo(there, newest), newest)
	spared := map[string]bool{newest.Dir: true}
	for i, next := range all[1:] {
		last := next.Epoch != all[i].Epoch || !retention.SameTree(all[i].Time, all[i].Started, next.Started)
		if last && schedule.Earlier(now, newest.Time).Sub(next.Time) < lastStays {
			spared[all[i].Dir] = true
		}
	}
	return slices.DeleteFunc(expired(all, keep, now), func(p workerapi.Point) bool { return spared[p.Dir] })
}
