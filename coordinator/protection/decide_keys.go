package protection

import (
	"crypto/sha256"
	"encoding/json"

	"drover/coordinator/record"
)

// wraps returns a digest of what a workload's keys and their wrapping depend on, so that a change leads to a new order.
// The first key, which is made for the first order, is no change.
func (v View) wraps(w record.Workload) (digest [sha256.Size]byte) {
	rotations := max(w.PointsKey.Count()-1, 0)
	if rotations == 0 && v.RecoveryKey == "" {
		return digest
	}
	text, _ := json.Marshal([]any{rotations, v.RecoveryKey, w.Protection}) // these always encode
	return sha256.Sum256(text)
}
