package moves

import "drover/internal/model/reason"

// cold reports whether the migration is a cold move.
func (v *View) cold() bool { return v.Migration.Options.IsCold() }

// parted reports whether the migration may have begun as part of a set with cold members, and now has a verdict of its own. Its
// target has to be told not to wait for the other members.
func (v *View) parted() bool {
	m := v.Migration
	return len(m.With) == 0 && (m.Options.Rank > 0 || m.Reconstructed())
}

// neverServed returns the proof that RECLAIM loses nothing in a cold move, or the zero Reason. Only the target's word is
// one. After a crash or a reboot, its files may have writes that clients were promised.
func (v *View) neverServed() reason.Reason {
	if t := v.Target; t.Known && !t.Absent && t.Session.NeverRan {
		return reason.New(reason.FailedOnTarget, "it has not come up on %s: %s", t.Host, t.Session.Error)
	}
	return reason.Reason{}
}
