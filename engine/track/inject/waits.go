package inject

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"os"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"drover/internal/calls"
	"drover/internal/osfile"
)

// Watch makes the injector note the timeouts that stops cancel from now on, until it exits. It is idempotent.
func (i *Injector) Watch(ctx context.Context) error {
	_, _, err := i.ask(ctx, request{Watch: true}, -1)
	return err
}

// Waits returns what the threads were waiting for that have been stopped or frozen since then. It needs Watch.
func (i *Injector) Waits(ctx context.Context, since calls.Instant) (waits calls.Waits, err error) {
	_, fd, err := i.ask(ctx, request{Waits: since}, -1)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	err = readJSON(fd, &waits)
	return waits, err
}

// watcher is the injector's, once watch has succeeded. It ends with the process.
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

// listWaits returns a file with the waits, or -1.
func listWaits(since calls.Instant) (fd int, err error) {
	waits, err := waitsSince(since)
	if err != nil {
		return -1, err
	}
	file, err := jsonFile(waits)
	if err != nil {
		return -1, err
	}
	defer file.Close()
	return unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
}

// jsonFile returns a file in memory with a value that may be too large for a message.
func jsonFile(v any) (*os.File, error) {
	file, err := osfile.InMemory("injector")
	if err != nil {
		return nil, err
	}
	if err := json.NewEncoder(file).Encode(v); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// readJSON reads the value of a jsonFile. The descriptor stays open.
func readJSON(fd int, v any) error {
	own, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return err
	}
	file := os.NewFile(uintptr(own), "injector")
	defer file.Close()
	return json.NewDecoder(io.NewSectionReader(file, 0, math.MaxInt64)).Decode(v)
}
