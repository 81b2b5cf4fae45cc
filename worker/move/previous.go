package move

import (
	"slices"

	"drover/internal/errs"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// commonFeatures are the bits of the page stream that every supported release has. A peer of protocol.Previous uses these
// features only if the other end sets their bits:
//
//	1   files are sent as kindChanges
//	2   the target builds shared memory while the tree runs (transfer.Placer)
//	4   the source sends kindShared first
//	8   tmpfs files are sent as kindChanges, not in CRIU's images
//	16  the target reports the files that it already has (link.ChannelFiles)
//	64  a changed page overwrites its slot
const commonFeatures = 1 | 2 | 4 | 8 | 16 | 64

// checkSource refuses a move from a host whose protocol is no longer supported. A leader of protocol.Previous still admits
// such moves.
func checkSource(req workerapi.OpenRequest) error {
	if req.Inventory.Format < protocol.Previous {
		return errTooOld(req.Source.Host)
	}
	return nil
}

// checkTarget refuses a move to a host that has answered without commonFeatures.
func checkTarget(host string, features uint8) error {
	if features&commonFeatures != commonFeatures {
		return errTooOld(host)
	}
	return nil
}

func errTooOld(host string) error {
	return errs.New(errs.Refused, "%s runs a release of drover before 0.4.0", host).WithNext("upgrade %s to 0.4.0 first", host)
}

// kindNewState is an empty file, by which a source says that the tree has state that a target of protocol.Previous would lose.
// Such a target fails on a kind that it does not know, names it, and advises an upgrade. That works under any leader, and the
// stream has no feature bit left.
const kindNewState = "state that needs drover 0.5.0"

// hasNewState reports whether the doctor has seen such state. The images of the dump have the last word.
func hasNewState(inv workerapi.Inventory) bool {
	return inv.HasRing() || slices.Contains(inv.Needs, workerapi.TaskState)
}

// announceNewState makes the stream fail if its target is of protocol.Previous.
func (o *outgoing) announceNewState() error { return o.File(kindNewState, nil, 0, eof{}) }
