package capture

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
)

// FullDump says where the pages go if CRIU reads the memory itself. CRIU streams them, so they need no room on this host.
type FullDump struct {
	Pages image.PageSink
	// Delivers says that Pages writes to the capture's Sink. That has one writer at a time, so nothing else is copied during
	// the dump, and RestOfMemory is not needed.
	Delivers bool
	// Abandon makes Pages fail at once, if it can wait for long. It is called when the dump has failed, and may be nil.
	Abandon func()
}

const (
	// pagesBuffer is how many bytes CRIU may write ahead, so that it and the sink do not wait for each other on every run of
	// pages.
	pagesBuffer = 4 << 20
	// abortWithin limits the undoing of a dump whose pages were lost.
	abortWithin = time.Minute
)

// dumpInto makes a full dump, and plays CRIU's page server.
func dumpInto(ctx context.Context, e engine.Engine, req engine.DumpRequest, full FullDump) (engine.Hold, error) {
	ours, theirs, err := pageSockets()
	if err != nil {
		return nil, errs.New(errs.Failed, "make a socket for the pages: %w", err)
	}
	defer theirs.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	served := make(chan error, 1)
	go func() {
		defer ours.Close()
		err := errors.Join(image.ServePages(ours, full.Pages, nil), full.Pages.Close())
		if err != nil {
			cancel(err) // CRIU would block writing pages that nobody reads
		}
		served <- err
	}()

	req.Pages = theirs
	hold, err := e.Dump(ctx, req)
	if err != nil {
		cancel(err)
		ours.Close()
		if full.Abandon != nil {
			full.Abandon()
		}
		return nil, withCause(err, <-served)
	}
	_ = unix.Shutdown(int(theirs.Fd()), unix.SHUT_RDWR) // CRIU still has it open
	if err := <-served; err != nil {
		undoing, done := context.WithTimeout(context.WithoutCancel(ctx), abortWithin)
		defer done()
		if stuck := hold.Abort(undoing); stuck != nil {
			return hold, errors.Join(err, stuck)
		}
		return nil, err
	}
	return hold, nil
}

// withCause returns a failed dump's error, led by that of its pages if they have failed first.
func withCause(dump, pages error) error {
	if pages == nil || errors.Is(pages, os.ErrClosed) || errors.Is(pages, io.ErrUnexpectedEOF) || errors.Is(pages, context.Canceled) {
		return dump
	}
	return errors.Join(pages, dump)
}

// pageSockets returns two connected stream sockets, one for this process and one for CRIU.
func pageSockets() (ours, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	for _, fd := range fds { // a smaller buffer than asked for only costs time
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, pagesBuffer)
	}
	if err := unix.SetNonblock(fds[0], true); err != nil { // so that closing it ends a read
		unix.Close(fds[0])
		unix.Close(fds[1])
		return nil, nil, err
	}
	return os.NewFile(uintptr(fds[0]), "pages"), os.NewFile(uintptr(fds[1]), "criu-pages"), nil
}
