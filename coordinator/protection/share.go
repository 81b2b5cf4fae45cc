package protection

import (
	"fmt"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// mayJoin refuses to apply w's protection p to other if that would weaken other's current protection. A workload that
// is already protected together with w passes, because it shares w's settings and changes with them.
func mayJoin(w, other record.Workload, p api.Protection, hasEnded func(name string) bool) error {
	if other.Protection == nil || slices.Contains(other.Protection.With, w.Name) {
		return nil
	}
	if other.Protection.HoldOutput {
		return errs.New(errs.Conflict, "%s holds its output, which cannot be combined with --with", other.Name).
			WithNext("protect %s with --hold-output too, instead of --with", w.Name)
	}
	lost := weakened(*other.Protection, p)
	for _, name := range other.Protection.With {
		if !slices.Contains(p.With, name) && !hasEnded(name) { // one that has ended cannot be named
			lost = append(lost, "--with "+name)
		}
	}
	if len(lost) == 0 {
		return nil
	}
	return errs.New(errs.Conflict, "services with points of one instant share their settings, so %s would lose %s", other.Name, lost[0]).
		WithNext("add %s to the command, or change the protection of %s first", lost[0], other.Name)
}

func (pr *Protector) hasEnded(name string) bool {
	w, err := pr.node.Workload(name)
	return err != nil || w.Ended()
}

// weakened returns the settings of old that p does not at least match, as flags.
func weakened(old, p api.Protection) (flags []string) {
	if !p.Keep.Covers(old.Keep) {
		flags = append(flags, "--keep "+old.Keep.String())
	}
	if old.Lease > 0 && p.Lease == 0 {
		flags = append(flags, "--auto")
	}
	if p.Copies < old.Copies {
		flags = append(flags, fmt.Sprint("--copies ", old.Copies))
	}
	if len(old.To) > 0 && (len(p.To) == 0 || slices.ContainsFunc(p.To, func(host string) bool { return !slices.Contains(old.To, host) })) {
		flags = append(flags, "--to "+old.To[0])
	}
	switch was, now := old.Offsite, p.Offsite; {
	case was == nil:
	case now == nil || now.Target != was.Target:
		flags = append(flags, "--offsite "+was.Target)
	case !now.Keep.Covers(was.Keep):
		flags = append(flags, "--offsite-keep "+was.Keep.String())
	}
	return flags
}
