package records

import "drover/internal/model/migration"

// Raised notes that a record's epoch has gone up although the workload was not given to this host. It holds only while
// the record's epoch is To.
type Raised struct {
	From migration.Epoch `json:"from"`
	To   migration.Epoch `json:"to"`
}

// Raise makes r refuse orders below an epoch. Its tree and files are as old as they were.
func (r *Record) Raise(epoch migration.Epoch) {
	r.Raised, r.Epoch = Raised{From: r.TreeEpoch(), To: epoch}, epoch
}

// TreeEpoch returns the epoch at which r's tree and files were the workload's. Only this tells which host's copy is newer.
func (r Record) TreeEpoch() migration.Epoch {
	if r.Raised.To == r.Epoch {
		return r.Raised.From
	}
	return r.Epoch
}
