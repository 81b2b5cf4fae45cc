package repository

import (
	"context"
	"errors"
	"io/fs"
	"sync"

	"golang.org/x/sys/unix"
)

// ErrUnreadable means that a store works and has an object, but does not hand it out.
var ErrUnreadable = errors.New("the object cannot be read")

// errDenied marks a bucket's answers that waiting does not change, and its server's own errors.
var errDenied = errors.New("the bucket has denied the request")

// tagged is an error that errors.Is also takes for its tag.
type tagged struct{ err, tag error }

func (t tagged) Error() string   { return t.err.Error() }
func (t tagged) Unwrap() []error { return []error{t.err, t.tag} }

// Denied reports whether a store has answered a read with an error that may be the fault of that one object, or of the
// whole store. An outage, a busy store and a missing object are not such errors.
func Denied(err error) bool {
	var file *fs.PathError
	if !errors.As(err, &file) {
		return errors.Is(err, errDenied)
	}
	switch file.Err { //nolint:errorlint // it is the bare number
	case unix.ENOENT, unix.EMFILE, unix.ENFILE, unix.ENOMEM, unix.EINTR, unix.EAGAIN, unix.ETIMEDOUT:
		return false
	}
	return true
}

// Probed is a ObjectStore that finds out whose fault a denied read is. If it can read an object of its own at that time, and
// the read is denied once more, Get fails with ErrUnreadable. Close removes that object.
type Probed struct {
	ObjectStore
	// Probe is the name of its own object. Nobody else may use that at the same time.
	Probe string

	mu      sync.Mutex
	written bool
}

// Get implements ObjectStore.
func (p *Probed) Get(ctx context.Context, name string, at, size int64) ([]byte, error) {
	data, err := p.ObjectStore.Get(ctx, name, at, size)
	if !Denied(err) || !p.works(ctx) {
		return data, err
	}
	if data, err = p.ObjectStore.Get(ctx, name, at, size); !Denied(err) || !p.works(ctx) {
		return data, err
	}
	return nil, tagged{err, ErrUnreadable}
}

func (p *Probed) works(ctx context.Context) bool {
	p.mu.Lock()
	p.written = p.written || p.Put(ctx, p.Probe, []byte(p.Probe)) == nil
	written := p.written
	p.mu.Unlock()
	if !written {
		return false
	}
	_, err := p.ObjectStore.Get(ctx, p.Probe, 0, 1)
	return err == nil
}

// Close removes the probe, if there is one.
func (p *Probed) Close(ctx context.Context) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.written {
		_ = p.Delete(ctx, p.Probe) // or the next one replaces it
	}
	p.written = false
}
