package protect

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"drover/coordinator/record"
	"drover/engine"
	"drover/internal/reason"
	workerapi "drover/worker/api"
)

// PointHosts chooses the hosts that store a workload's points, sorted by name, with as few changes as possible. It
// prefers hosts with newer points or more free disk. If it finds too few, it also returns the reason.
func (v View) PointHosts(w record.Workload) ([]Host, reason.Reason) {
	if all := v.keepers(w); len(all) == w.Protection.Copies { // as nearly always: no other host need be looked at
		return all, reason.Reason{}
	}
	var stay, fresh, doubtful []Host
	var not []string
	fix := ""
	for _, name := range slices.Sorted(maps.Keys(v.Hosts)) {
		h := v.Hosts[name]
		if name == w.Owner && slices.Equal(w.Protection.To, []string{name}) {
			not = append(not, name+" is its own host")
		}
		if name == w.Owner || len(w.Protection.To) > 0 && !slices.Contains(w.Protection.To, name) {
			continue
		}
		why := unfit(h)
		if w.Protection.HoldOutput && h.NoHeldOutput {
			why = "runs an older release"
		}
		refused, no := v.refusal(w, h)
		if why == "" && no {
			why, fix = "could not restore it: "+refused.Why, cmp.Or(fix, refused.Mend)
		}
		switch keeps := v.Told[w.Name].keeps(name); {
		case keeps && v.mayStay(w, h):
			stay = append(stay, h)
		case why == "":
			fresh = append(fresh, h)
		case keeps:
			doubtful = append(doubtful, h)
			not = append(not, name+" "+why)
		default:
			not = append(not, name+" "+why)
		}
	}
	if w.Protection.HoldOutput && len(stay)+len(fresh) > 0 { // clients would wait for a silent host
		doubtful = nil
	}
	var chosen []Host
	for _, some := range [][]Host{stay, fresh, doubtful} {
		slices.SortStableFunc(some, func(a, b Host) int {
			return cmp.Or(newest(b, w).Compare(newest(a, w)), cmp.Compare(b.DiskFree, a.DiskFree))
		})
		chosen = append(chosen, some[:min(len(some), w.Protection.Copies-len(chosen))]...)
	}
	slices.SortFunc(chosen, func(a, b Host) int { return strings.Compare(a.Name, b.Name) })
	if good := len(stay) + len(fresh); good < w.Protection.Copies {
		return chosen, tooFew(w, good, not, fix)
	}
	return chosen, reason.Reason{}
}

// keepers returns the hosts that were told to keep the points of a workload and may go on, by name.
func (v View) keepers(w record.Workload) (all []Host) {
	for _, to := range v.Told[w.Name].To {
		if h, ok := v.Hosts[to.Host]; ok && v.mayStay(w, h) {
			all = append(all, h)
		}
	}
	slices.SortFunc(all, func(a, b Host) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (v View) mayStay(w record.Workload, h Host) bool {
	_, refused := v.refusal(w, h)
	allowed := h.Name != w.Owner && (len(w.Protection.To) == 0 || slices.Contains(w.Protection.To, h.Name))
	if w.Protection.HoldOutput && (h.Silent > 0 || h.NoHeldOutput) {
		return false
	}
	return allowed && !refused && !h.Cordoned && !h.Older && h.Silent < replaceAfter
}

// refusal returns why a host could not restore a workload. It compares the versions of CRIU itself, because the doctor
// is not asked again about a host that has points, and the owner may have been upgraded since.
func (v View) refusal(w record.Workload, h Host) (why Refusal, refused bool) {
	if owners := v.Hosts[w.Owner].CRIU; engine.Older(h.CRIU, owners) {
		return Refusal{
			Why:  "it has CRIU " + h.CRIU + ", and " + w.Owner + " has " + owners,
			Mend: "install CRIU " + owners + " or later on " + h.Name,
		}, true
	}
	why, refused = v.Refused[w.Name][h.Name]
	return why, refused
}

// heir returns the host that should receive a workload's points from a cordoned host. ok is false if they stay for now.
func (v View) heir(host string, kept workerapi.KeptPoints) (to workerapi.Peer, ok bool) {
	w := v.Workloads[kept.Workload]
	if !v.Hosts[host].Cordoned || w.Migration != "" || w.Life == record.Starting {
		return to, false
	}
	told, owner := v.Told[w.Name], v.Hosts[w.Owner]
	lives := w.Life == record.Started && w.Protection != nil && owner.Silent == 0 && !owner.Heard.IsZero()
	if lives && (told.keeps(host) || len(told.To) == 0) {
		return to, false // its owner has yet to send points elsewhere
	}
	var fit []Host
	for _, h := range v.Hosts {
		if _, refused := v.refusal(w, h); unfit(h) == "" && !refused && (h.Name != w.Owner || w.Ended()) && (!lives || told.keeps(h.Name)) {
			fit = append(fit, h)
		}
	}
	if len(fit) == 0 {
		return to, false
	}
	best := slices.MinFunc(fit, func(a, b Host) int {
		return cmp.Or(newest(b, w).Compare(newest(a, w)), cmp.Compare(b.DiskFree, a.DiskFree), strings.Compare(a.Name, b.Name))
	})
	return workerapi.Peer{Host: best.Name, Address: best.Address}, true
}

// Leaving returns the workloads whose restore points are yet to leave a cordoned host.
func (v View) Leaving(host string) (all []string) {
	for _, kept := range v.Hosts[host].Points {
		others := slices.ContainsFunc(slices.Collect(maps.Values(v.Hosts)), func(h Host) bool {
			w := v.Workloads[kept.Workload]
			return h.Name != host && unfit(h) == "" && h.Name != w.Owner && !engine.Older(h.CRIU, v.Hosts[w.Owner].CRIU)
		})
		if others && !v.useless(host, kept) {
			all = append(all, kept.Workload)
		}
	}
	return all
}

// unfit says why a host cannot begin to keep points, "" if it can.
func unfit(h Host) string {
	switch {
	case h.Older:
		return "runs an older release"
	case h.Heard.IsZero() || h.Silent > 0:
		return "is not heard of"
	case h.Cordoned:
		return "is cordoned"
	case h.Full:
		return "has no room for more"
	}
	return ""
}

// newest returns what a host keeps of a workload, the zero value if that is nothing.
func newest(h Host, w record.Workload) workerapi.KeptPoints {
	for _, kept := range h.Points {
		if kept.Workload == w.Name && kept.Epoch >= w.First {
			return kept
		}
	}
	return workerapi.KeptPoints{}
}
