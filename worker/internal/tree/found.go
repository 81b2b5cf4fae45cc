package tree

import "context"

// Extensible is a SourceTree that can also move directories which the user did not name as volumes.
type Extensible interface {
	// AddFound sets the tree's discovered volumes (workload.Spec.Found) to dirs, until Return. Call it before any file
	// is sent. It fails with errs.Conflict if dirs omits one that arrived here with the tree. Idempotent.
	AddFound(ctx context.Context, dirs []string) error
}
