package protection

import (
	"context"
	"encoding/json"
	"slices"

	"drover/coordinator/protect"
	"drover/coordinator/record"
	"drover/internal/recoverykey"
	workerapi "drover/worker/api"
)

// RingFormat is the first format whose workers take a workload's earlier keys along with its newest.
const RingFormat = 5

// addKeys gives an order to take points the workload's keys, also wrapped for the recovery key if there is one.
func (pr *Protector) addKeys(ctx context.Context, a protect.Action, p *workerapi.Protection) (err error) {
	if p.Key, err = pr.pointsKey(ctx, a.Workload); err != nil {
		return err
	}
	c := recoverykey.Contents{Workload: a.Workload, Keys: p.Key}
	pr.node.Read(func(s *record.State) {
		p.RecoveryKey = s.RecoveryKey
		c.Protection, err = json.Marshal(s.Workloads[a.Workload].Protection)
	})
	if slices.ContainsFunc(a.Order.Hosts(), func(host string) bool { return pr.fleet.Report(host).Facts.Format < RingFormat }) {
		p.Key = p.Key.Newest()
	}
	if err == nil && p.RecoveryKey != "" {
		p.Wrapped, err = p.RecoveryKey.Wrap(c)
	}
	return err
}
