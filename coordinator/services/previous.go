package services

import (
	"drover/coordinator/node"
	"drover/internal/model/workload"
	"drover/internal/protocol"
)

// mayAccept refuses a spec with accepted findings until the upgrade is finished.
func (l *Services) mayAccept(spec workload.Spec) error {
	if len(spec.Accepted) > 0 && l.node.Level() == protocol.Previous {
		return node.UpgradeUnfinished("--accept")
	}
	return nil
}
