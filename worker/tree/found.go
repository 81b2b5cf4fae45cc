package tree

import "context"

// Extensible is a Lent that can take directories along which its user has not named.
type Extensible interface {
	// AddFound makes dirs the volumes that were found for the tree (workload.Spec.Found), until Return. It is called
	// before any file is carried. It is errs.Conflict if one is missing that came here with the tree. Idempotent.
	AddFound(ctx context.Context, dirs []string) error
}
