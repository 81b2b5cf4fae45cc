package tree

import (
	"context"
	"io"
)

// SourceContainer is a SourceTree that is a container. Its methods talk to a ContainerReservation through conn.
type SourceContainer interface {
	// SendImage makes sure that the target has the container's image, and reports whether it had to be sent.
	SendImage(ctx context.Context, conn io.ReadWriter) (sent bool, err error)
	// SendRecords sends the container's records and returns once the target's manager is waiting for the tree. That
	// manager stays locked until the verdict. Call it once, after Disarm.
	SendRecords(ctx context.Context, conn io.ReadWriter) error
}

// ContainerReservation is a Reservation for a container. Its engine starts a restore only after TakeRecords.
type ContainerReservation interface {
	TakeImage(ctx context.Context, conn io.ReadWriter) error
	TakeRecords(ctx context.Context, conn io.ReadWriter) error
}
