package coordinator

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/record"
)

// Label changes labels of hosts and workloads in one entry of the record.
func (c *Coordinator) Label(ctx context.Context, req api.LabelRequest) error {
	if _, err := c.leading(); err != nil {
		return err
	}
	if err := req.Check(); err != nil {
		return err
	}
	_, err := c.node.Propose(ctx, by(ctx), record.Label{LabelRequest: req})
	return err
}
