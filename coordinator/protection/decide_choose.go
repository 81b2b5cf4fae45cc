package protection

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"drover/coordinator/record"
	"drover/engine"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// PointHosts chooses the hosts that store a workload's points, sorted by name, with as few changes as possible. It
// prefers hosts with newer points or more free disk. If it finds too few, it also returns the reason. The members of a
// set or a consistent set get the same hosts if there are enough that suit all, so that they can be recovered on one.
// A set that is protected as a whole gets no others.
func (v View) PointHosts(w record.Workload) ([]Host, reason.Reason) {
	if set := v.set(w); len(set) > 1 {
		if hosts, why := v.choose(set); why.Code == "" || v.whole(w) {
			return hosts, why
		}
	}
	return v.choose([]record.Workload{w})
}

// whole reports whether w shares its protection with other members of its set.
func (v View) whole(w record.Workload) bool {
	return slices.ContainsFunc(w.Protection.With, func(name string) bool { return w.InSetWith(v.Workloads[name]) })
}

// set returns w and the workloads on its host that share its protection, or are in its set and ask as much of their
// hosts, by name.
func (v View) set(w record.Workload) []record.Workload {
	set := []record.Workload{w}
	for _, name := range slices.Concat(w.Protection.With, v.alike(w)) {
		if other := v.Workloads[name]; other.Protection != nil && other.Life == record.Started && other.Owner == w.Owner {
			other.Protection = w.Protection // which may be one that is only asked for
			set = append(set, other)
		}
	}
	slices.SortFunc(set, func(a, b record.Workload) int { return strings.Compare(a.Name, b.Name) })
	return set
}

// alike returns the members of w's set that are protected apart from it, but could have the same point hosts.
func (v View) alike(w record.Workload) (names []string) {
	set, own := w.SetName(), w.Protection
	if set == "" {
		return nil
	}
	for name, other := range v.Workloads {
		p := other.Protection
		if other.SetName() == set && name != w.Name && p != nil && !slices.Contains(own.With, name) &&
			p.Copies == own.Copies && p.HoldOutput == own.HoldOutput && slices.Equal(p.To, own.To) {
			names = append(names, name)
		}
	}
	return names
}

// choose is PointHosts for workloads with one owner and one protection. The hosts of the first are preferred.
func (v View) choose(set []record.Workload) ([]Host, reason.Reason) {
	w := set[0]
	mayStay := func(h Host) bool {
		return !slices.ContainsFunc(set, func(w record.Workload) bool { return !v.mayStay(w, h) })
	}
	// The loss of such a host would end both ways to renew the lease: by the leader, and by its own promises.
	risky := func(h Host) bool { return w.Auto() && h.NeededForMajority }
	keepers := v.keepers(w)
	if len(keepers) == w.Protection.Copies && !slices.ContainsFunc(keepers, func(h Host) bool { return !mayStay(h) || risky(h) }) {
		return keepers, reason.Reason{} // as nearly always: no other host need be looked at
	}
	var stay, fresh, lastResort, doubtful []Host
	var not []string
	fix := ""
	for _, name := range slices.Sorted(maps.Keys(v.Hosts)) {
		h := v.Hosts[name]
		if name == w.Owner && slices.Equal(w.Protection.To, []string{name}) {
			not = append(not, name+" is its own host")
		}
		if name == w.Owner || !allowed(w, name) {
			continue
		}
		why := ""
		for i := 0; i < len(set) && why == ""; i++ {
			var advice string
			called := "it"
			if len(set) > 1 {
				called = set[i].Name
			}
			why, advice = v.objection(set[i], called, h)
			fix = cmp.Or(fix, advice)
		}
		switch keeps := slices.ContainsFunc(keepers, func(k Host) bool { return k.Name == name }); {
		case risky(h) && (keeps && mayStay(h) || why == ""):
			lastResort = append(lastResort, h)
		case keeps && mayStay(h):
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
	good := len(stay) + len(fresh) + len(lastResort)
	if w.Protection.HoldOutput && good > 0 { // clients would wait for a silent host
		doubtful = nil
	}
	var chosen []Host
	for _, some := range [][]Host{stay, fresh, lastResort, doubtful} {
		slices.SortStableFunc(some, func(a, b Host) int {
			return cmp.Or(newest(b, w).Compare(newest(a, w)), cmp.Compare(b.DiskFree, a.DiskFree))
		})
		chosen = append(chosen, some[:min(len(some), w.Protection.Copies-len(chosen))]...)
	}
	slices.SortFunc(chosen, func(a, b Host) int { return strings.Compare(a.Name, b.Name) })
	if good < w.Protection.Copies {
		return chosen, tooFew(w, good, not, fix)
	}
	return chosen, reason.Reason{}
}

// keepers returns the hosts that were last told to keep the points of a workload, by name. A new leader takes them from
// the record.
func (v View) keepers(w record.Workload) (all []Host) {
	told, stands := v.Told[w.Name]
	names := told.Hosts()
	if !stands && w.Points != nil {
		names = w.Points.To
	}
	for _, name := range names {
		if h, ok := v.Hosts[name]; ok {
			all = append(all, h)
		}
	}
	slices.SortFunc(all, func(a, b Host) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// allowed reports whether a workload's protection lets a host have its points.
func allowed(w record.Workload, host string) bool {
	return w.Protection == nil || len(w.Protection.To) == 0 || slices.Contains(w.Protection.To, host)
}

func (v View) mayStay(w record.Workload, h Host) bool {
	if w.Protection.HoldOutput && h.Silent > 0 {
		return false
	}
	_, refused := v.refusal(w, h)
	return h.Name != w.Owner && allowed(w, h.Name) && !refused && !h.Cordoned && !h.TooOld && h.Silent < replaceAfter
}

// objection says why a host cannot begin to keep a workload's points, and how to fix that. why is "" if it can. It
// refers to the workload as called.
func (v View) objection(w record.Workload, called string, h Host) (why, fix string) {
	refused, no := v.refusal(w, h)
	switch why = unfit(h); {
	case why != "" || !no:
		return why, ""
	case refused.Stores:
		return refused.Why, refused.Mend
	}
	return "could not restore " + called + ": " + refused.Why, refused.Mend
}

// refusal returns why a host could not store or restore a workload. It compares the versions of CRIU itself, because
// the doctor is asked only now and then, and not about a lost workload.
func (v View) refusal(w record.Workload, h Host) (why Refusal, refused bool) {
	if owners := v.Hosts[w.Owner].CRIU; engine.Older(h.CRIU, owners) {
		return Refusal{
			Why:  "it has CRIU " + h.CRIU + ", and " + w.Owner + " has " + owners,
			Mend: "install CRIU " + owners + " or later on " + h.Name,
		}, true
	}
	if why, refused = v.Refused[w.Name][h.Name]; refused || w.Points.On(h.Name).Host != "" && w.Points.On(h.Name).Epoch >= w.First {
		return why, refused
	}
	if kept, has := foreign(h, w); has && !v.discarded(h.Name, kept) {
		return Refusal{
			Why: "has restore points of another service of that name", Mend: "see what they are: drover explain host/" + h.Name, Stores: true,
		}, true
	}
	return why, false
}

// unfit says why a host cannot begin to keep points, "" if it can.
func unfit(h Host) string {
	switch {
	case h.TooOld:
		return "must be upgraded"
	case !h.answers():
		return "is not heard of"
	case h.Cordoned:
		return "is cordoned"
	case h.Full:
		return "has no room for more"
	}
	return ""
}

// answers reports whether the host has reported to this leader, and still does.
func (h Host) answers() bool { return !h.Heard.IsZero() && h.Silent == 0 }

// newest returns what a host keeps of a workload, the zero value if that is nothing.
func newest(h Host, w record.Workload) workerapi.KeptPoints {
	for _, kept := range h.Points {
		if kept.Workload == w.Name && w.Explains(h.Name, kept) {
			return kept
		}
	}
	return workerapi.KeptPoints{}
}
