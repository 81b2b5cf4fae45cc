package protection

import (
	"context"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// VerifyPoints has every host read its points of a workload now. A damaged one is replaced by another host's copy.
func (pr *Protector) VerifyPoints(ctx context.Context, name string) (api.Verified, error) {
	w, err := pr.node.Workload(name)
	if err != nil {
		return api.Verified{}, err
	}
	out := pr.verifyOn(ctx, w, pr.Hosts(w))
	if repaired := pr.repair(ctx, w, out.Points); len(repaired) > 0 {
		before := out.Repaired
		out = pr.verifyOn(ctx, w, pr.Hosts(w))
		out.Repaired = slices.Concat(before, repaired, out.Repaired)
	}
	return out, ctx.Err()
}

func (pr *Protector) verifyOn(ctx context.Context, w record.Workload, hosts []string) api.Verified {
	out := api.Verified{Points: []api.Point{}}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, host := range hosts {
		all.Go(func() {
			found, err := pr.askToVerify(ctx, host, w, false)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				out.Unread = append(out.Unread, host+": "+err.Error())
			}
			for _, p := range found.Points {
				out.Points = append(out.Points, api.Point{Point: p, Host: host})
			}
			for _, what := range found.Repaired {
				out.Repaired = append(out.Repaired, host+": "+what)
			}
		})
	}
	all.Wait()
	slices.Sort(out.Unread)
	slices.SortStableFunc(out.Points, func(a, b api.Point) int { return b.Compare(a.Point) })
	return out
}

func (pr *Protector) askToVerify(ctx context.Context, host string, w record.Workload, later bool) (workerapi.Verified, error) {
	v, err := pr.fleet.Awake(host)
	if err != nil {
		return workerapi.Verified{}, err
	}
	return v.VerifyPoints(ctx, w.Name, workerapi.VerifyRequest{Key: w.PointsKey, Later: later})
}

// verifyHeir tells the host heir to verify its points before the host from transfers the same points to it and deletes
// them. Otherwise heir could decline a point because it has a copy, without knowing that the copy is damaged.
func (pr *Protector) verifyHeir(ctx context.Context, w record.Workload, from, heir string) {
	theirs, err := pr.PointsOn(ctx, heir, []record.Workload{w})
	ours, _ := pr.PointsOn(ctx, from, []record.Workload{w}) // a host that does not answer transfers nothing
	if err == nil && slices.ContainsFunc(theirs, func(p api.Point) bool {
		return slices.ContainsFunc(ours, func(q api.Point) bool { return p.Compare(q.Point) == 0 })
	}) {
		_, err = pr.askToVerify(ctx, heir, w, false)
	}
	if err != nil {
		pr.node.Log.Warn("a host takes restore points over without having verified its own", "workload", w.Name, "host", heir, "error", err)
	}
}

// repair sends an intact copy to each host that has a damaged one, and returns what was damaged. If the newest point
// stays damaged, it asks for a new one.
func (pr *Protector) repair(ctx context.Context, w record.Workload, points []api.Point) (repaired []string) {
	renew := false
	for _, bad := range points {
		if bad.Damage == "" {
			continue
		}
		if i := slices.IndexFunc(points, func(p api.Point) bool { return p.Damage == "" && p.Host != bad.Host && p.Compare(bad.Point) == 0 }); i >= 0 {
			err := pr.CopyPoint(ctx, w, points[i], bad.Host)
			if err == nil {
				repaired = append(repaired, bad.Host+": "+bad.Damage+"; "+points[i].Host+" has sent its copy")
				continue
			}
			pr.node.Log.Warn("a damaged restore point could not be repaired", "workload", w.Name, "host", bad.Host, "error", err)
		}
		renew = renew || !slices.ContainsFunc(points, func(p api.Point) bool { return p.Compare(bad.Point) > 0 })
	}
	if renew {
		pr.renew(ctx, w)
	}
	return repaired
}

// renew asks the owner to take a workload's next point now. A point host whose newest point is damaged then requests
// the full contents, not just the changes.
func (pr *Protector) renew(ctx context.Context, w record.Workload) {
	ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
	defer cancel()
	owner, err := pr.fleet.Awake(w.Owner)
	if err == nil {
		_, err = owner.VerifyPoints(ctx, w.Name, workerapi.VerifyRequest{Renew: true})
	}
	if err != nil {
		pr.node.Log.Debug("a damaged restore point is not replaced before the next is due", "workload", w.Name, "error", err)
	}
}

// How soon a host gets a workload's key again, and how soon a repair of its points is tried again.
const (
	keyAgain    = 30 * time.Second
	repairAgain = 10 * time.Minute
)

// KeepVerified brings hosts the keys that they need to verify their points, also those of lost workloads, and repairs
// damaged points from other hosts, until ctx is done.
func (pr *Protector) KeepVerified(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	type task struct{ what, host, workload string }
	var running sync.Map
	slots := make(chan struct{}, tellAtOnce)
	begin := func(t task, rest time.Duration, do func()) {
		if _, busy := running.LoadOrStore(t, true); busy {
			return
		}
		calls.Go(func() {
			defer running.Delete(t)
			slots <- struct{}{}
			do()
			<-slots
			wait.Sleep(ctx, rest)
		})
	}
	for wait.Sleep(ctx, time.Second) {
		var hosts []string
		pr.node.Read(func(s *record.State) {
			for host := range s.Hosts {
				hosts = append(hosts, host)
			}
		})
		for _, host := range hosts {
			for _, kept := range pr.fleet.Report(host).Facts.Points {
				if !kept.NeedsKey && kept.Damaged == 0 || pr.fleet.Silent(host, time.Now()) {
					continue
				}
				w, err := pr.node.Workload(kept.Workload)
				if err != nil || len(w.PointsKey) == 0 || !w.Explains(host, kept) {
					continue
				}
				if kept.NeedsKey {
					begin(task{"key", host, w.Name}, keyAgain, func() {
						ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
						defer cancel()
						if _, err := pr.askToVerify(ctx, host, w, true); err != nil {
							pr.node.Log.Debug("a host has not taken the key of its restore points", "workload", w.Name, "host", host, "error", err)
						}
					})
				}
				if kept.Damaged > 0 {
					begin(task{"repair", "", w.Name}, repairAgain, func() { pr.repair(ctx, w, pr.PointsOf(ctx, []record.Workload{w}).Points) })
				}
			}
		}
	}
}

// reported returns the summaries of a workload's points on the responding hosts other than its owner. It does not read
// the record, so it may be called within Node.Read.
func (pr *Protector) reported(name string) (all []workerapi.KeptPoints) {
	for _, host := range pr.protections.protectors(name) {
		for _, kept := range pr.fleet.Report(host).Facts.Points {
			if kept.Workload == name && !pr.fleet.Silent(host, time.Now()) {
				all = append(all, kept)
			}
		}
	}
	return all
}

// damageReasons says which of a host's restore points are damaged, or have not been verified in time. If the workload
// has a newer, intact point elsewhere, damage to the host's newest point is reported like damage to an older point,
// because this host may never receive another.
func damageReasons(host string, points []workerapi.KeptPoints, everywhere func(name string) []workerapi.KeptPoints) (all []reason.Reason) {
	for _, kept := range points {
		name := kept.Workload
		follows := func(other workerapi.KeptPoints) bool {
			return other.Compare(kept) > 0 && other.Damage == "" && !other.Apart
		}
		switch {
		case kept.Damage != "" && !slices.ContainsFunc(everywhere(name), follows):
			all = append(all, reason.New(reason.PointDamaged, "the newest restore point of %s on %s is damaged: %s", name, host, kept.Damage).
				WithCommand("check that disk; this repairs what another host has: drover points verify %s", name))
		case kept.Damaged > 0:
			all = append(all, reason.New(reason.OlderDamaged, "of the older restore points of %s on %s, %d cannot be restored", name, host, kept.Damaged).
				WithCommand("check that disk; this repairs what another host has: drover points verify %s; "+
					"the rest stays until --keep ends it, and this silences the warning: drover mute older-point-damaged 24h", name))
		case kept.Unread != "":
			all = append(all, reason.New(reason.PointsUnverified, "%s has failed to verify a restore point of %s: %s", host, name, node.Short(kept.Unread)).
				WithCommand("check that disk; it is tried again every minute, and this does it now: drover points verify %s", name))
		case kept.Overdue:
			all = append(all, reason.New(reason.PointsUnverified, "%s has not verified the restore points of %s within its period", host, name).
				WithCommand("if that recurs, raise its verify_points_share; to read them now: drover points verify %s", name))
		}
	}
	return all
}
