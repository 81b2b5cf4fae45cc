package container

import (
	"context"
	"sync"
)

// loading has a channel for each image that is being received, which is closed afterwards.
var loading sync.Map

// awaitImage waits until no other container receives an image, so that the members of a set get it once. The caller runs
// done when it has the image or has given up.
func awaitImage(ctx context.Context, id string) (done func(), err error) {
	for over := make(chan struct{}); ; {
		other, busy := loading.LoadOrStore(id, over)
		if !busy {
			return func() { loading.Delete(id); close(over) }, nil
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}
