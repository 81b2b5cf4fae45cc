package record

import (
	"cmp"
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
)

// unaccounted refuses a rebuild from an old record if a workload has moved to a host that the record lacks and that the
// operator has not declared off. The workload would count as lost while it still runs there.
func (r *rebuilder) unaccounted(off []string) error {
	names := slices.AppendSeq(slices.Collect(maps.Keys(r.Workloads)), maps.Keys(r.trees))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		has, st := r.newestTree(name)
		if _, known := r.Workloads[name]; !known && (has == "" || st.Epoch <= r.Retired) {
			continue
		}
		if st.Epoch >= max(r.Workloads[name].Epoch, r.points[name]) && lives[st.State] == Started {
			continue
		}
		host, epoch := r.lastTrace(name)
		if _, member := r.Hosts[host]; host != "" && !member && epoch > max(st.Epoch, r.Workloads[name].Epoch) && !slices.Contains(off, host) {
			return errs.New(errs.Refused, "%s has gone to host %s, which this record does not know", name, host).
				WithNext("add --host %s=ADDRESS, or switch it off and add --off %[1]s", host)
		}
	}
	return nil
}

// Unwrapped is the data that the recovery key has decrypted from a workload's restore points.
type Unwrapped struct {
	Keys       keyring.Secret
	Protection *api.Protection
}

// catchUp copies missing keys and protection settings from the restore points into the record, and adds notes on what
// the operator still has to do.
func (r *rebuilder) catchUp(found Findings) {
	for _, name := range slices.Sorted(maps.Keys(r.Workloads)) {
		w, has := r.Workloads[name], found.Unwrapped[name]
		if keys := has.Keys.With(w.PointsKey); keys.Count() > w.PointsKey.Count() && keys.Check() == nil {
			w.PointsKey = keys
			r.note("the key of the restore points of %s is taken from them", name)
		}
		if has.Protection != nil && (w.Life == Lost || r.trees[name][w.Owner].Points != nil) {
			r.protectAsFound(&w, *has.Protection)
		}
		if w.Protection == nil && r.trees[name][w.Owner].Points != nil {
			r.note("the protection of %s was not in the record: drover protect %[1]s", name)
		}
		if st, has := r.trees[name][w.Owner]; found.Stale && w.Protection != nil && w.Life == Started && has && st.Points == nil {
			r.note("%s is protected again, though its host takes no points of it; if that was ended on purpose: drover unprotect %[1]s", name)
		}
		if w.PointsKey == nil && r.points[name] > 0 {
			r.note("the restore points of %s need the recovery key: drover take-over %[1]s --recovery-key FILE", name)
		}
		if found.Stale && w.Life == Lost && w.Auto() {
			r.note("%s is not recovered automatically: drover recover %[1]s", name)
			w.ByHand = true
		}
		r.put(w)
	}
	for _, name := range slices.Sorted(maps.Keys(r.points)) {
		if _, known := r.Workloads[name]; !known {
			r.note("%s is not in the record, and has restore points: drover take-over %[1]s --recovery-key FILE", name)
		}
	}
}

// protectAsFound gives a workload the protection of its newest restore point. Its set stays as the record has it.
func (r *rebuilder) protectAsFound(w *Workload, p api.Protection) {
	was := cmp.Or(w.Protection, &api.Protection{})
	if len(p.With) > 0 && !slices.Equal(p.With, was.With) {
		r.note("the set of %s has changed: drover protect %[1]s --with %s", w.Name, p.With[0])
	}
	if p.With = was.With; p.Check() != nil {
		return
	}
	if p.Every != was.Every || !slices.Equal(p.Keep, was.Keep) || p.Lease != was.Lease || p.Copies != was.Copies {
		r.note("the protection of %s is taken from its restore points", w.Name)
	}
	w.Protection = &p
}
