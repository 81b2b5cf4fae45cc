package status

import (
	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/atrest"
	"drover/internal/model/reason"
)

// whyKeyMissing says that the record cannot open a protected workload's newest restore point. A record that was rebuilt
// from an older copy lacks the keys that were made since.
func (v *Status) whyKeyMissing(w record.Workload, newest *api.NewestPoint) []reason.Reason {
	if w.Protection == nil || newest == nil {
		return nil
	}
	id := v.fleet.Kept(newest.Hosts[0], w.Name).KeyID
	if id == "" {
		return nil
	}
	if keys, err := atrest.NewKey(w.PointsKey); err == nil && keys.For(id) != nil {
		return nil
	}
	return []reason.Reason{
		reason.New(reason.PointKeyMissing, "the newest restore point of %s cannot be restored: the record lacks its key", w.Name).
			WithCommand("the next point ends this; to use this one: drover take-over %s --recovery-key FILE", w.Name),
	}
}
