package tree

import (
	"context"

	workerapi "drover/worker/api"
)

// Wanting is a Shell whose host may lack the tree's programs or its root.
type Wanting interface {
	// Wanted returns what the source is to Supply, nil if the tree can do with this host's files.
	Wanted() *workerapi.Wanted
}

// Supplier is a Mirrored whose programs and root can come along.
type Supplier interface {
	// Supply has Mirror carry what the target wants, and the programs that have lost their names. It is called once,
	// before Ask and Mirror.
	Supply(ctx context.Context, w workerapi.Wanted) error
}
