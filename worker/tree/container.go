package tree

import (
	"context"
	"io"
)

// LentContainer is a Lent that is a container. A ContainerShell is at the other end of conn.
type SourceContainer interface {
	// SendImage returns when the target has the container's image. It says whether that was sent.
	SendImage(ctx context.Context, conn io.ReadWriter) (sent bool, err error)
	// SendRecords returns when the target's manager waits for the tree. That manager is locked from then until the
	// verdict. It is called once, after Disarm.
	SendRecords(ctx context.Context, conn io.ReadWriter) error
}

// ContainerShell is a Shell for a container. Its engine begins a restore only after TakeRecords.
type ContainerReservation interface {
	TakeImage(ctx context.Context, conn io.ReadWriter) error
	TakeRecords(ctx context.Context, conn io.ReadWriter) error
}
