package recovery

import (
	"cmp"
	"context"
	"path"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

const (
	listWithin         = 2 * time.Minute
	optionalListWithin = 10 * time.Second // for a list that the answer can do without
	maxTried           = 3                // hosts that fail to reach a target, before it counts as unreachable
)

// Archive is a leader's access to off-site points and to the files of points.
type Archive struct {
	node       *node.Node
	fleet      *fleet.Fleet
	protection *protection.Protector

	fetches sync.Map // api.Fetching, by workload
}

// NewArchive returns the Archive for a new leadership term.
func NewArchive(n *node.Node, f *fleet.Fleet, pr *protection.Protector) *Archive {
	return &Archive{node: n, fleet: f, protection: pr}
}

// workloadFor resolves a PointChoice. It returns the workload, with PointsKey set to the keys to use, and the off-site
// target or "". For a workload that the record lacks, only Name and PointsKey are set.
func (a *Archive) workloadFor(name string, c api.PointChoice) (w record.Workload, target string, err error) {
	w, err = a.node.Workload(name)
	switch {
	case err != nil && len(c.Keys) > 0 && c.From != "":
		w, err = record.Workload{Name: name}, nil
	case err != nil && c.From != "":
		return w, "", errs.New(errs.Refused, "this cluster does not know %s, and so has no key for its points", name).WithNext("add --recovery-key FILE")
	case err != nil:
		return w, "", err
	}
	if len(c.Keys) > 0 {
		w.PointsKey = c.Keys
	}
	if target = c.From; target == "" && w.Protection != nil && w.Protection.Offsite != nil {
		target = w.Protection.Offsite.Target
	}
	if target == "" && c.Offsite {
		err = errs.New(errs.NotFound, "the protection of %s has no off-site target", name).WithNext("name an earlier one with --from TARGET")
	}
	return w, target, err
}

// OffsitePoints implements api.Calls.
func (a *Archive) OffsitePoints(ctx context.Context, name, from string) ([]workerapi.OffsitePoint, error) {
	all, _, err := a.list(ctx, record.Workload{Name: name}, from, "")
	return all, err
}

// Points is Protector.Points with the off-site points.
func (a *Archive) Points(ctx context.Context, name string) (api.PointList, error) {
	list, err := a.protection.Points(ctx, name)
	if err != nil {
		return list, err
	}
	if name == "" {
		for _, w := range node.Sorted(a.node.View().Workloads) {
			list.Offsite = append(list.Offsite, a.reported(w)...)
		}
		return list, nil
	}
	w, target, err := a.workloadFor(name, api.PointChoice{})
	if err != nil || target == "" {
		return list, err
	}
	ctx, cancel := context.WithTimeout(ctx, optionalListWithin)
	defer cancel()
	all, _, failed := a.list(ctx, w, target, "")
	if failed != nil {
		list.Offsite, list.OffsiteError = a.reported(w), failed.Error()
	}
	for _, p := range opened(notLater(all, w), w.PointsKey) {
		list.Offsite = append(list.Offsite, api.Point{Point: p.Point, Offsite: target})
	}
	return list, nil
}

// reported returns a workload's newest off-site point by the hosts' reports, if there is one.
func (a *Archive) reported(w record.Workload) []api.Point {
	st, _ := a.protection.Offsite(w, time.Now())
	if st == nil || st.Newest.IsZero() {
		return nil
	}
	return []api.Point{{Point: workerapi.Point{Workload: w.Name, Epoch: st.Epoch, Time: st.Newest}, Offsite: st.Target}}
}

// opened returns the points that a workload's keys decrypt. The other points belong to another workload of the same
// name.
func opened(all []workerapi.OffsitePoint, keys keyring.Secret) []workerapi.OffsitePoint {
	ring, _ := atrest.NewKey(keys) // invalid keys match no point
	return slices.DeleteFunc(all, func(p workerapi.OffsitePoint) bool { return ring.For(p.Key) == nil })
}

// list returns a workload's points at an off-site target, and the host that listed them. If only is not "", no other
// host is asked. Each host may have its own directory of a name; the one with the latest point counts.
func (a *Archive) list(ctx context.Context, w record.Workload, target, only string) (best []workerapi.OffsitePoint, on string, err error) {
	ctx, cancel := context.WithTimeout(ctx, listWithin)
	defer cancel()
	hosts := []string{only}
	if only == "" {
		hosts = a.hostsFor(ctx, w)
	}
	tried, isDirectory := 0, path.IsAbs(target)
	for _, host := range hosts {
		worker, failed := a.fleet.Awake(host)
		if failed == nil {
			var all []workerapi.OffsitePoint
			if all, failed = worker.OffsitePoints(ctx, w.Name, target); failed == nil {
				if on == "" { // another host's mount may hang
					defer time.AfterFunc(optionalListWithin, cancel).Stop()
				}
				if on == "" || latestOf(all).After(latestOf(best)) {
					best, on = all, host
				}
				if isDirectory {
					continue
				}
				break
			}
			if errs.KindOf(failed) != errs.Refused && !isDirectory { // those failures are quick, so they do not count
				tried++
			}
			failed = errs.Wrap(failed, "host %s cannot list %s", host, target)
		}
		if err = cmp.Or(err, failed); tried == maxTried || ctx.Err() != nil {
			break
		}
	}
	if on != "" {
		return best, on, nil
	}
	if err == nil {
		err = errs.New(errs.Unavailable, "no host answers that could reach %s", target).WithNext("drover list hosts")
	}
	return nil, "", err
}

// latestOf returns the latest instant of some points, zero if there are none.
func latestOf(all []workerapi.OffsitePoint) (latest time.Time) {
	for _, p := range all {
		if p.Time.After(latest) {
			latest = p.Time
		}
	}
	return latest
}

// hostsFor returns the hosts that answer, the best one for recovering a workload first. It waits briefly for a first
// heartbeat, because the cluster may have just been founded.
func (a *Archive) hostsFor(ctx context.Context, w record.Workload) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, fleet.Silence)
	defer cancel()
	rank := map[string]int64{}
	wait.Until(ctx, 100*time.Millisecond, func() bool {
		for _, h := range a.node.Hosts() {
			said := a.fleet.Report(h.Name)
			if said.At.IsZero() || a.fleet.Silent(h.Name, time.Now()) {
				continue
			}
			names, rank[h.Name] = append(names, h.Name), said.Facts.MemoryFree
			if h.Cordoned || h.Name == w.Owner || w.Protection != nil && len(w.Protection.To) > 0 && !slices.Contains(w.Protection.To, h.Name) {
				rank[h.Name] = 0
			}
		}
		return len(names) > 0
	})
	slices.SortFunc(names, func(x, y string) int { return cmp.Or(cmp.Compare(rank[y], rank[x]), cmp.Compare(x, y)) })
	return names
}

// Find returns a workload's newest off-site point. A non-zero at excludes later points. The result's Host is a host
// that can fetch the point; a non-empty to selects it. If the newest point is unreadable, Find falls back to an older
// one only when at is given.
func (a *Archive) Find(ctx context.Context, w record.Workload, target string, at time.Time, to string) (api.Point, error) {
	all, host, err := a.list(ctx, w, target, to)
	if err != nil {
		return api.Point{}, err
	}
	listed, passed := len(all), ""
	if all, err = oneBranch(all, w, at); err != nil {
		return api.Point{}, err
	}
	for _, p := range all {
		switch {
		case p.Time.IsZero():
			passed = cmp.Or(passed, p.Damage)
		case at.IsZero() && passed != "":
			return api.Point{}, errs.New(errs.Failed, "the newest off-site point of %s cannot be read: %s", w.Name, passed).
				WithNext("to take the one before it, add --point %s", p.Time.UTC().Format(time.RFC3339))
		case at.IsZero() || !p.Time.After(at):
			return api.Point{Point: p.Point, Host: host, Offsite: target}, nil
		}
	}
	if listed == 0 {
		return api.Point{}, errs.New(errs.NotFound, "%s has no restore point of %s", target, w.Name).WithNext("drover list points --from %s", target)
	}
	return api.Point{}, errs.New(errs.NotFound, "%s has no restore point of %s that is as old, can be read and has its key", target, w.Name).
		WithNext("drover list points %s --from %s", w.Name, target)
}

// FetchPoint implements api.Calls.
func (a *Archive) FetchPoint(ctx context.Context, name string, req api.FetchRequest, progress func(api.Fetching) error) error {
	req.Offsite = true
	w, target, err := a.workloadFor(name, req.PointChoice)
	if err != nil {
		return err
	}
	if has, err := a.node.Workload(name); err == nil && has.PointsKey.With(w.PointsKey).Count() == has.PointsKey.Count()+w.PointsKey.Count() {
		return errs.New(errs.Conflict, "this cluster has another service called %s than the one at %s", name, target).
			WithNext("recover it in a cluster that has none of that name; for its files, see drover help points cp")
	}
	p, err := a.Find(ctx, w, target, req.Point, req.To)
	if err == nil {
		p, err = a.Fetch(ctx, w, p, progress)
	}
	if err != nil {
		return err
	}
	return progress(api.Fetching{Point: p})
}

// Fetch tells p.Host to download p, a point that Find returned. It waits briefly for the host to report its local copy,
// and returns that copy. progress may be nil.
func (a *Archive) Fetch(ctx context.Context, w record.Workload, p api.Point, progress func(api.Fetching) error) (api.Point, error) {
	worker, err := a.fleet.Awake(p.Host)
	if err != nil {
		return p, err
	}
	a.node.Log.Info("an off-site point is fetched", "workload", w.Name, "from", p.Offsite, "to", p.Host, "time", p.Time, "by", node.By(ctx))
	defer a.fetches.Delete(w.Name)
	note := func(c workerapi.Copied) error {
		now := api.Fetching{Point: p, Copied: c}
		if a.fetches.Store(w.Name, now); progress == nil {
			return nil
		}
		return progress(now)
	}
	if err = note(workerapi.Copied{}); err == nil {
		err = worker.FetchPoint(ctx, w.Name, workerapi.PointRef{Target: p.Offsite, Dir: p.Dir, Key: w.PointsKey}, note)
	}
	if what := workerapi.DamageIn(err); what != "" {
		return p, a.damaged(ctx, w, p, what)
	}
	if err != nil {
		return p, errs.Wrap(err, "host %s", p.Host)
	}
	there, err := a.protection.PointsOn(ctx, p.Host, []record.Workload{{Name: w.Name}})
	i := slices.IndexFunc(there, func(q api.Point) bool { return q.Compare(p.Point) == 0 && q.Damage == "" })
	if err != nil || i < 0 {
		return p, cmp.Or(err, error(errs.New(errs.Conflict, "the point has gone from %s since it was fetched", p.Host).WithNext("repeat the command")))
	}
	heard, cancel := context.WithTimeout(ctx, fleet.Silence)
	defer cancel()
	fetched := time.Now()
	wait.Until(heard, 50*time.Millisecond, func() bool {
		return a.fleet.Report(p.Host).At.After(fetched) && slices.Contains(a.fleet.PointHosts(w.Name), p.Host)
	})
	return there[i], ctx.Err()
}

// damaged returns the error for an off-site point that is damaged, which names the one before it.
func (a *Archive) damaged(ctx context.Context, w record.Workload, p api.Point, what string) error {
	err := errs.New(errs.Failed, "the off-site point of %s from %s cannot be restored: %s", w.Name, p.Time.UTC().Format(time.RFC3339), what)
	if older, none := a.Find(ctx, w, p.Offsite, p.Time.Truncate(time.Second).Add(-1), p.Host); none == nil {
		return err.WithNext("to try the one before it, add --point %s", older.Time.UTC().Format(time.RFC3339))
	}
	return err.WithNext("there is no older one: drover list points %s --from %s", w.Name, p.Offsite)
}

// Fetching returns the progress of a workload's fetch, or nil.
func (a *Archive) Fetching(name string) *api.Fetching {
	if now, ok := a.fetches.Load(name); ok {
		return new(now.(api.Fetching))
	}
	return nil
}
