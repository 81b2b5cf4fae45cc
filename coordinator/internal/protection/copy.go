package protection

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	workerapi "drover/worker/api"
)

// CopyPoint tells the host of a restore point to send it to another host. The sender keeps its copy.
func (pr *Protector) CopyPoint(ctx context.Context, w record.Workload, p api.Point, to string) error {
	from, err := pr.node.Host(p.Host)
	if err != nil {
		return err
	}
	target, err := pr.node.Host(to)
	if err != nil {
		return err
	}
	host, err := pr.permitPoints(from, w.Name, w.Epoch, workerapi.Peer{Host: target.Name, Address: target.Address}, pki.MovedPoints, moveWithin)
	if err != nil {
		return err
	}
	return pr.fleet.Worker(from).MovePoints(ctx, w.Name, workerapi.PointsMove{Epoch: w.Epoch, To: host, Key: &w.PointsKey, Copy: true, Only: p.Time})
}
