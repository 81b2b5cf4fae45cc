package inject

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"drover/engine/calls"
)

// Watch makes the injector note the timeouts that stops cancel from now on, until it exits. It is idempotent.
func (i *Injector) Watch(ctx context.Context) error {
	_, _, err := i.ask(ctx, request{Watch: true}, -1)
	return err
}

// Waits returns the interrupted waits of the threads that were stopped or frozen after the instant since. Watch must
// have been called before.
func (i *Injector) Waits(ctx context.Context, since calls.Instant) (waits calls.Waits, err error) {
	err = i.askForFile(ctx, request{Waits: since}, -1, &waits)
	return waits, err
}

// watcher is the injector's calls.Watcher, or nil until watch has succeeded. It lasts until the process exits.
var watcher atomic.Pointer[calls.Watcher]

var watch = sync.OnceValue(func() error {
	w, err := calls.Watch()
	watcher.Store(w)
	return err
})

func waitsSince(since calls.Instant) (calls.Waits, error) {
	if w := watcher.Load(); w != nil {
		return w.Waits(since)
	}
	return nil, errors.New("the injector does not watch timeouts")
}
