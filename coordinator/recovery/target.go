package recovery

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/engine"
	"drover/internal/model/workload"
	"drover/internal/wait"
)

// preference ranks a host among those that have the same restore point of a workload; higher is better. The rank is
// normally the memory that is left in r. The members of a set may be recovered one by one, and must end up on the same
// host, so they follow a member that is alive or being recovered.
func (rc *Recovery) preference(r *room, w record.Workload, host string) int64 {
	if engine.Older(rc.fleet.Report(host).Facts.Engine.Version, rc.fleet.Report(w.Owner).Facts.Engine.Version) {
		return -1 // the last choice: it restores only points from before the owner's upgrade
	}
	if h, err := rc.node.Host(host); err != nil || h.Cordoned {
		return 0
	}
	if slices.ContainsFunc(rc.otherMembers(w), func(other record.Workload) bool {
		return other.Owner == host && !other.Ended() || r.hostOf(other.Name) == host
	}) {
		return math.MaxInt64
	}
	return max(1, r.free(host))
}

// rank is preference for a recovery that is about to begin. The host on which the last one failed comes last.
func (rc *Recovery) rank(w record.Workload, host string) int64 {
	if r := w.Recovery; r != nil && r.Failed && r.To == host {
		return -1
	}
	return rc.preference(rc.room, w, host)
}

// arrival is a recovery that needs a host.
type arrival struct {
	all   []record.Workload // that are recovered together
	point api.Point         // of the first
	to    string            // the only host that may take them; "" for any that has a copy of the point
	// filesOnly says that they start afresh, so the point does not tell what they will need.
	filesOnly bool
	rank      func(host string) int64
}

// place chooses the host of a recovery, and reserves its memory in r until release is called. It returns a.point if a.to
// is set, and otherwise the chosen host's copy of it.
func (rc *Recovery) place(ctx context.Context, r *room, a arrival) (point api.Point, release func(), err error) {
	first := a.all[0]
	mayChoose := a.to == "" && a.point.Offsite == "" && len(rc.protection.Hosts(first)) > 1
	var stored []api.Point
	if mayChoose || len(a.all) > 1 {
		stored = rc.protection.PointsOf(ctx, a.all).Points
	}
	copies := map[string]api.Point{cmp.Or(a.to, a.point.Host): a.point}
	for _, p := range stored {
		same := p.Workload == first.Name && p.Compare(a.point.Point) == 0 && first.Output.Covers(p) == first.Output.Covers(a.point)
		if mayChoose && same && p.Damage == "" && p.Host != first.Owner && p.Host != a.point.Host {
			p.Earlier = a.point.Earlier
			copies[p.Host] = p
		}
	}
	needs := map[string]int64{first.Name: rc.PointNeed(first, a.point)}
	for _, w := range a.all[1:] {
		needs[w.Name] = rc.memberNeed(w, stored, a.point.Time)
	}
	if a.filesOnly {
		for name := range needs {
			needs[name] = workload.TreeNeed(workload.Memory{})
		}
	}
	host, release, err := r.reserve(needs, slices.Sorted(maps.Keys(copies)), a.rank)
	return copies[host], release, err
}

// memberNeed is PointNeed for a further member of a set whose first is recovered from a point of the given time. It gets
// its own point of that time, or its newest, so the larger counts. stored has the newest first.
func (rc *Recovery) memberNeed(w record.Workload, stored []api.Point, at time.Time) int64 {
	own := slices.DeleteFunc(slices.Clone(stored), func(p api.Point) bool { return p.Workload != w.Name })
	if len(own) == 0 {
		return rc.PointNeed(w, api.Point{})
	}
	need := rc.PointNeed(w, own[0])
	if i := slices.IndexFunc(own, func(p api.Point) bool { return !p.Time.After(at) }); i > 0 {
		need = max(need, rc.PointNeed(w, own[i]))
	}
	return need
}

// placeSoon is place for a person's recovery. It waits for the hosts' next reports, and while other recoveries hold the
// memory.
func (rc *Recovery) placeSoon(ctx context.Context, a arrival) (api.Point, func(), error) {
	for began := time.Now(); ; {
		point, release, err := rc.place(ctx, rc.room, a)
		full, isFull := errors.AsType[noRoomError](err)
		if !isFull || !full.busy && time.Since(began) > 2*reportLag || !wait.Sleep(ctx, failoverTick) {
			return point, release, err
		}
	}
}

// PointNeed returns the bytes of memory needed to restore a workload from a point. A point of release 0.4.0 does not say
// that, and its size is mostly that of its files, so the owner's last report counts then.
func (rc *Recovery) PointNeed(w record.Workload, p api.Point) int64 {
	if p.Contents.Memory > 0 {
		return workload.TreeNeed(workload.Memory{Distinct: p.Contents.Memory})
	}
	st, _ := rc.fleet.Status(w.Owner, w.Name)
	return workload.TreeNeed(st.Memory())
}

// otherMembers returns the other members of w's set, and the workloads whose points are taken together with w's.
func (rc *Recovery) otherMembers(w record.Workload) (all []record.Workload) {
	rc.node.Read(func(s *record.State) {
		all = s.SetOf(w)
		for i := 0; w.Protection != nil && i < len(w.Protection.With); i++ {
			if other, ok := s.Workloads[w.Protection.With[i]]; ok {
				all = append(all, other)
			}
		}
	})
	return all
}

// awaitTurn waits until no other member of a workload's set is being recovered, which may bring this one back
// too. The caller runs done afterwards.
func (rc *Recovery) awaitTurn(ctx context.Context, name string) (done func(), err error) {
	w, _ := rc.node.Workload(name) // the recovery reports an unknown one
	set := w.SetName()
	if set == "" {
		return func() {}, nil
	}
	if !wait.Until(ctx, 20*time.Millisecond, func() (free bool) { done, free = rc.sets.Take(set); return free }) {
		return nil, ctx.Err()
	}
	return done, nil
}

// hostOfSet returns an uncordoned host that answers, and on which another member of w's set lives; "" if there is none.
// off is a host that was declared off.
func (rc *Recovery) hostOfSet(w record.Workload, off string) string {
	var otherMembers []record.Workload
	rc.node.Read(func(s *record.State) { otherMembers = s.SetOf(w) })
	for _, other := range otherMembers {
		h, err := rc.node.Host(other.Owner)
		if err == nil && !other.Ended() && !h.Cordoned && !rc.fleet.Silent(h.Name, time.Now()) && h.Name != off {
			return h.Name
		}
	}
	return ""
}
