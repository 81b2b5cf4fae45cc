package tree

import (
	"context"

	workerapi "drover/worker/api"
)

// Wanting is a Reservation whose host may lack the tree's programs or root file system.
type Wanting interface {
	// Wanted returns what the source must Supply, or nil if this host's files suffice.
	Wanted() *workerapi.Wanted
}

// Supplier is a Mirrored that can send its programs and root file system.
type Supplier interface {
	// Supply makes Mirror also send what the target wants, and any deleted programs. Call it once, before Ask and
	// Mirror.
	Supply(ctx context.Context, w workerapi.Wanted) error
}
