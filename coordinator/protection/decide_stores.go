package protection

import (
	"maps"
	"slices"
	"strings"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

// behindFor is how long a host counts as behind at least, so that an unsteady one does not cost a write for each point.
const behindFor = 10 * time.Second

// held are the restore points that a host has reported under one name.
type held struct {
	host string
	workerapi.KeptPoints
}

// explained returns, by workload, what hosts have reported of its points.
func (v View) explained() map[string][]held {
	all := map[string][]held{}
	for _, name := range slices.Sorted(maps.Keys(v.Hosts)) {
		for _, kept := range v.Hosts[name].Points {
			if v.Workloads[kept.Workload].Explains(name, kept) {
				all[kept.Workload] = append(all[kept.Workload], held{name, kept})
			}
		}
	}
	return all
}

// note returns the change that makes the record say where a workload's points are. ok is false if it does already. all
// is what hosts have reported of them.
func (v View) note(w record.Workload, all []held) (change record.PointsNote, ok bool) {
	stores, needed := slices.Clone(w.Points.All()), map[string]bool{}
	raise := func(host string, kept workerapi.KeptPoints) {
		needed[host] = true
		to := record.Store{Host: host, Epoch: kept.Epoch, Order: kept.Order}
		if slices.ContainsFunc(all, func(other held) bool { return other.Compare(kept) > 0 }) { // as after a single point was fetched
			to.Behind = v.Now.UTC()
		}
		if i := slices.IndexFunc(stores, func(s record.Store) bool { return s.Host == host }); i < 0 {
			stores = append(stores, to)
		} else if to.After(stores[i].Epoch, stores[i].Order) {
			stores[i] = to
		}
	}
	for _, has := range all {
		raise(has.host, has.KeptPoints)
		if to, ok := v.heir(has.host, has.KeptPoints); ok && !v.useless(has.host, has.KeptPoints) {
			raise(to.Host, has.KeptPoints)
		}
	}
	stores = slices.DeleteFunc(stores, func(s record.Store) bool { return !needed[s.Host] && v.staysEmpty(w, s) })
	for i, s := range stores {
		stores[i].Behind, stores[i].Until = v.behind(w, s), v.until(w, s)
	}
	slices.SortFunc(stores, func(a, b record.Store) int { return strings.Compare(a.Host, b.Host) })
	change = record.PointsNote{Name: w.Name, Epoch: w.Epoch, Stores: stores}
	if w.Points != nil {
		change.Version = w.Points.Version
	}
	return change, !slices.Equal(stores, w.Points.All())
}

// staysEmpty reports whether a host that has reported no points of a workload will get none without a new order.
func (v View) staysEmpty(w record.Workload, s record.Store) bool {
	h, member := v.Hosts[s.Host]
	switch {
	case !member:
		return true
	case !h.answers() || h.Heard.Sub(w.Since) <= settled || w.Migration != "":
		return false
	case w.Life == record.Lost:
		return v.Hosts[w.Owner].answers() || v.Hosts[w.Owner].Name == ""
	case w.Protection == nil:
		return v.Hosts[w.Owner].answers() && !v.takesPoints(w.Name)
	}
	return !slices.Contains(w.Points.To, s.Host) && slices.ContainsFunc(w.Points.To, func(host string) bool {
		kept := newest(v.Hosts[host], w)
		return kept.Epoch == w.Epoch && (kept.Order == 0 || kept.Order == w.Points.Order)
	})
}

// behind returns since when a host has missed points of the order that it shares with others.
func (v View) behind(w record.Workload, s record.Store) time.Time {
	said := v.Status[w.Name].Points
	if said == nil || w.Points == nil || said.Order != w.Points.Order || len(w.Points.To) < 2 || !slices.Contains(w.Points.To, s.Host) {
		return s.Behind
	}
	switch _, failing := said.Failing[s.Host]; {
	case failing && s.Behind.IsZero():
		return v.Now.UTC()
	case !failing && !said.Newest.IsZero() && v.Now.Sub(s.Behind) > behindFor:
		return time.Time{}
	}
	return s.Behind
}

// until returns from when a former host's points may be dropped, or zero if they are still needed.
func (v View) until(w record.Workload, s record.Store) time.Time {
	kept := newest(v.Hosts[s.Host], w)
	switch {
	case !s.Until.IsZero() || kept.Workload == "" || !v.replaced(w, s.Host, kept):
		return s.Until
	case v.succeeded(w, kept):
		return v.Now.UTC().Add(retention.Grace(false))
	case kept.Epoch == w.Epoch:
		return v.Now.UTC()
	}
	return v.Now.UTC().Add(retention.Grace(w.Line != 0 && kept.Epoch >= w.Line))
}

// succeeded reports whether the hosts that get a workload's points have those of a later tree than that of kept.
func (v View) succeeded(w record.Workload, kept workerapi.KeptPoints) bool {
	return slices.ContainsFunc(v.Told[w.Name].To, func(p workerapi.Peer) bool {
		k := newest(v.Hosts[p.Host], w)
		return k.Compare(kept) > 0 && !retention.SameTree(kept.Newest, kept.Started, k.Started)
	})
}

// useless reports whether the record orders a host's points of a workload dropped, and nothing speaks against that any
// more. Those of a workload that is or may be lost are always needed.
func (v View) useless(host string, kept workerapi.KeptPoints) bool {
	w := v.Workloads[kept.Workload]
	if !w.Explains(host, kept) {
		return v.discarded(host, kept)
	}
	if w.Life == record.Lost || w.Life == record.Starting || w.FilesUnsure || w.Migration != "" || !v.Hosts[w.Owner].answers() {
		return false
	}
	if w.Protection == nil { // while the owner's status names a point, a new protection relies on it
		return v.unwanted(w, kept) && !v.takesPoints(w.Name)
	}
	until := w.Points.On(host).Until
	return !until.IsZero() && !v.Now.Before(until) && !v.Now.Before(kept.Until) && v.replaced(w, host, kept) &&
		v.Now.Sub(kept.Newest) > longest(w.Protection.Keep)
}

// discarded reports whether the record orders points dropped that belong to none of its workloads.
func (v View) discarded(host string, kept workerapi.KeptPoints) bool {
	return slices.ContainsFunc(v.Discards, func(d record.Discard) bool {
		return d.Host == host && d.Name == kept.Workload && kept.Epoch <= d.Epoch
	})
}

// unwanted reports whether the end of a workload's protection orders these points dropped.
func (v View) unwanted(w record.Workload, kept workerapi.KeptPoints) bool {
	return w.Points != nil && w.Points.Unwanted && kept.Order < w.Points.Order
}

// carriedOut reports whether an order to drop points can be forgotten.
func (v View) carriedOut(d record.Discard) bool {
	h, member := v.Hosts[d.Host]
	return !member || h.answers() && h.Heard.Sub(d.Time) > settled &&
		!slices.ContainsFunc(h.Points, func(k workerapi.KeptPoints) bool {
			return k.Workload == d.Name && k.Epoch <= d.Epoch && !v.Workloads[d.Name].Explains(d.Host, k)
		})
}

// replaced reports whether a host no longer gets a workload's points, and one that answers has a newer, intact point of
// the current tree. A silent host may be gone, and an earlier tree's point may hold changes that a recovery has undone.
func (v View) replaced(w record.Workload, host string, than workerapi.KeptPoints) bool {
	told, stands := v.Told[w.Name]
	if !stands || w.Life != record.Started || w.Protection == nil || told.keeps(host) ||
		w.Points != nil && slices.Contains(w.Points.To, host) {
		return false
	}
	return slices.ContainsFunc(told.To, func(p workerapi.Peer) bool {
		h := v.Hosts[p.Host]
		k := newest(h, w)
		return h.answers() && k.Epoch == w.Epoch && !k.Apart && k.Damage == "" && k.Compare(than) > 0
	})
}

// Unexplained returns the restore points on a host that belong to no protection in the record, and that nobody has
// ordered dropped. They stay as they are.
func (v View) Unexplained(host string) (all []workerapi.KeptPoints) {
	for _, kept := range v.Hosts[host].Points {
		w := v.Workloads[kept.Workload]
		if ours := w.Explains(host, kept); !ours && !v.discarded(host, kept) ||
			ours && w.Protection == nil && !w.Ended() && !v.unwanted(w, kept) {
			all = append(all, kept)
		}
	}
	return all
}

// foreign returns the points that a host stores under a workload's name, if they belong to another workload of that
// name.
func foreign(h Host, w record.Workload) (kept workerapi.KeptPoints, has bool) {
	i := slices.IndexFunc(h.Points, func(k workerapi.KeptPoints) bool { return k.Workload == w.Name })
	if i < 0 || w.Explains(h.Name, h.Points[i]) {
		return kept, false
	}
	return h.Points[i], true
}
