package failover

import (
	"time"

	"drover/coordinator/api"
	"drover/coordinator/protect"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// NewEnough refuses a restore point if a much newer one is on an unreachable host. Only a person may give that one up.
// newest is the newest point that any host has reported, or nil.
//
// Deprecated: It knows only what one leader has heard. Use protect.NoNewer.
func NewEnough(w record.Workload, p api.Point, newest *api.NewestPoint) error {
	if r := w.Recovery.Stands(); newest == nil || r != nil && r.Asked && newest.Epoch < r.Epoch {
		return nil
	}
	if newest.Time.Sub(p.Time) <= w.Protection.Every+protect.PointSlack {
		return nil
	}
	return errs.New(errs.Unavailable, "the point on %s is %s older than the newest, which is on %s", p.Host,
		newest.Time.Sub(p.Time).Round(time.Second), newest.Hosts[0]).
		WithNext("bring %s back, or accept the older point: drover recover %s", newest.Hosts[0], w.Name)
}
