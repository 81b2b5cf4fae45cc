package protection

import (
	"cmp"
	"slices"
	"strings"

	"drover/coordinator/record"
	workerapi "drover/worker/api"
)

// heirs returns the hosts that could take a workload's points over from a cordoned host. There are none if the points
// need not leave.
func (v View) heirs(host string, kept workerapi.KeptPoints) (fit []Host) {
	w := v.Workloads[kept.Workload]
	if from := v.Hosts[host]; !from.Cordoned || from.Silent > 0 || !w.Explains(host, kept) || w.Protection == nil && !w.Ended() {
		return nil
	}
	for _, h := range v.Hosts {
		if why, _ := v.objection(w, "it", h); why != "" || !allowed(w, h.Name) || h.Name == w.Owner && !w.Ended() {
			continue
		}
		if has := newest(h, w); v.mayBeLost(w) && has.Damage == "" && has.Compare(kept) >= 0 {
			return nil // they have been copied
		}
		if _, other := foreign(h, w); !other {
			fit = append(fit, h)
		}
	}
	return fit
}

// mayBeLost reports whether a workload's points may be all that is left of it. The doctor cannot say then whether
// another host could restore them, so they are copied instead of moved.
func (v View) mayBeLost(w record.Workload) bool {
	return w.Life == record.Lost || w.FilesUnsure || !v.Hosts[w.Owner].answers()
}

// heir returns the host that should receive a workload's points from a cordoned host. ok is false if they stay for now.
func (v View) heir(host string, kept workerapi.KeptPoints) (to workerapi.Peer, ok bool) {
	w, fit := v.Workloads[kept.Workload], v.heirs(host, kept)
	if told := v.Told[w.Name]; w.Life == record.Started && !v.mayBeLost(w) {
		if told.keeps(host) {
			return to, false // its owner has yet to send points elsewhere
		}
		fit = slices.DeleteFunc(fit, func(h Host) bool { return !told.keeps(h.Name) })
	}
	if len(fit) == 0 || w.Migration != "" || w.Life == record.Starting {
		return to, false
	}
	recorded := func(h Host) int { // the choice must outlast the write that announces it
		if on := w.Points.On(h.Name); on.Host != "" && on.Epoch >= kept.Epoch {
			return 0
		}
		return 1
	}
	best := slices.MinFunc(fit, func(a, b Host) int {
		return cmp.Or(newest(b, w).Compare(newest(a, w)), cmp.Compare(recorded(a), recorded(b)), cmp.Compare(b.DiskFree, a.DiskFree),
			strings.Compare(a.Name, b.Name))
	})
	return workerapi.Peer{Host: best.Name, Address: best.Address}, true
}

// Leaving returns the workloads whose restore points are yet to leave a cordoned host.
func (v View) Leaving(host string) (all []string) {
	for _, kept := range v.Hosts[host].Points {
		if len(v.heirs(host, kept)) > 0 && !v.useless(host, kept) {
			all = append(all, kept.Workload)
		}
	}
	return all
}

// Needs reports whether a cordoned host has points of a protected or lost workload that no open host has as new.
func (v View) Needs(host string, kept workerapi.KeptPoints) bool {
	w := v.Workloads[kept.Workload]
	if !w.Explains(host, kept) || w.Protection == nil && !v.mayBeLost(w) {
		return false
	}
	for _, h := range v.Hosts {
		if has := newest(h, w); !h.Cordoned && h.answers() && has.Damage == "" && has.Compare(kept) >= 0 {
			return false
		}
	}
	return true
}
