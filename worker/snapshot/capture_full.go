package snapshot

import (
	"context"
	"errors"
	"io"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// dumpFull makes the images of a lazy dump by a full one. CRIU streams all pages, and those that a lazy dump omits are
// dropped. So the point is like any other: it needs no room for the memory here, and sends only what has changed.
func (p *Points) dumpFull(ctx context.Context, req engine.DumpRequest, frozen func(at time.Time)) (engine.Hold, error) {
	ours, theirs, err := osfile.SocketPair(unix.SOCK_STREAM, "pages")
	if err != nil {
		return nil, errs.New(errs.Failed, "make a socket for the pages: %w", err)
	}
	served := make(chan error, 1)
	go func() {
		defer ours.Close() // after an error, that ends the dump
		sink := &lazyImages{dir: p.Images}
		err := image.ServePages(ours, sink, nil)
		served <- errors.Join(err, sink.Close())
	}()
	req.Lazy, req.LazyShared, req.Pages = false, false, theirs
	hold, err := p.dump(ctx, req, frozen)
	_ = unix.Shutdown(int(theirs.Fd()), unix.SHUT_RDWR) // a CRIU that has failed may still have it open
	theirs.Close()
	if failed := <-served; err == nil || !errors.Is(failed, io.ErrUnexpectedEOF) { // else it only shows the dump's end
		err = errors.Join(failed, err)
	}
	return hold, err
}

// lazyImages is an image.PageSink that writes pagemaps and page files as a lazy dump does.
type lazyImages struct {
	dir    string
	spaces uint32
	space  image.Space
	w      *image.PagemapWriter // nil unless a space is open
}

func (l *lazyImages) Open(s image.Space) (err error) {
	if err := l.Close(); err != nil {
		return err
	}
	l.spaces++
	l.space = s
	l.w, err = image.NewPagemapWriter(l.dir, s, l.spaces)
	return err
}

func (l *lazyImages) Run(addr uint64, flags uint32, data []byte) error {
	if l.space.Kind == image.Process && flags&image.PELazy != 0 {
		return l.w.Hole(addr, image.PELazy, uint64(len(data)/image.PageSize))
	}
	return l.w.Run(addr, flags, data)
}

func (l *lazyImages) Hole(addr uint64, _ uint32, _ uint64) error {
	return errs.New(errs.Failed, "CRIU has left page %#x of %s out of a full dump", addr, l.space)
}

// Close closes the open space. It is idempotent.
func (l *lazyImages) Close() error {
	w := l.w
	if l.w = nil; w == nil {
		return nil
	}
	return w.Close()
}
