package criu

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine/track/inject"
)

// lateStandIn gives CRIU its stand-in in the middle of a dump. CRIU must suspend and read the seccomp filters of a tree,
// and can do that only while it has no filter itself. Then it opens their image, before it asks for any page
// (cr_dump_tasks in criu/cr-dump.c). A lease on that file makes it wait there, and an injector puts the filter on it.
//
// Until then a directory has the name of the first image of pages. So a CRIU that goes on without a stand-in fails, and
// does not copy all of the tree's memory.
type lateStandIn struct {
	log      *slog.Logger
	injector *inject.Injector
	images   *os.Root
	leased   *os.File
	opens    chan os.Signal // the kernel's word that a lease of this process is in somebody's way
	stop     func()         // ends the wait for CRIU, and returns when that is over
	blocks   bool           // the directory is there
	once     sync.Once
}

const filtersImage, firstPagesImage = "seccomp.img", "pages-1.img"

// SparesFiltered reports whether this host can hide a tree's memory from CRIU even if the tree has seccomp filters.
func SparesFiltered() bool { return inject.Supported && mayStandIn() == nil }

// newLateStandIn prepares one for a dump into images. The caller closes it.
func (e *Engine) newLateStandIn(images string) (_ *lateStandIn, err error) {
	if e.injector == nil || !inject.Supported {
		return nil, inject.ErrMachine
	}
	l := &lateStandIn{log: e.log, opens: make(chan os.Signal, 1), stop: func() {}}
	if l.images, err = os.OpenRoot(images); err != nil {
		return nil, err
	}
	signal.Notify(l.opens, unix.SIGIO)
	if l.leased, err = l.images.OpenFile(filtersImage, os.O_RDONLY|os.O_CREATE, 0o600); err == nil {
		_, err = unix.FcntlInt(l.leased.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	}
	if err == nil { // the lease names the calling thread, and the signal reaches only a process
		_, err = unix.FcntlInt(l.leased.Fd(), unix.F_SETOWN, os.Getpid())
	}
	if err == nil {
		err = l.images.Mkdir(firstPagesImage, 0o700)
		l.blocks = err == nil
	}
	if err == nil {
		err = onDoomedThread([]func() error{goFirst, func() (err error) {
			l.injector, err = e.injector()
			return err
		}})
	}
	if err == nil {
		err = l.injector.Await(context.Background()) // or the frozen tree would wait for its start
	}
	if err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// serve has s answer a CRIU from the moment at which that has read the tree's filters.
func (l *lateStandIn) serve(s *standIn, pid int) {
	ctx, cancel := context.WithCancel(context.Background())
	over := make(chan struct{})
	l.stop = func() { cancel(); <-over }
	pidfd, err := unix.PidfdOpen(pid, 0)
	go func() {
		defer close(over)
		if err == nil {
			defer unix.Close(pidfd)
			err = l.attach(ctx, s, pid, pidfd)
		}
		if err != nil && ctx.Err() == nil {
			l.log.Error("cannot intercept CRIU's page scans; its dump will fail at "+firstPagesImage, "error", err)
		}
		_, _ = unix.FcntlInt(l.leased.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // it may have run out
	}()
}

// attach waits until CRIU opens the leased file, and puts the filter of s on it.
func (l *lateStandIn) attach(ctx context.Context, s *standIn, pid, pidfd int) (err error) {
	for lease := unix.F_RDLCK; lease != unix.F_UNLCK; {
		select {
		case <-l.opens:
		case <-ctx.Done():
			return ctx.Err()
		}
		if lease, err = unix.FcntlInt(l.leased.Fd(), unix.F_GETLEASE, 0); err != nil {
			return err
		}
	}
	filter := scanFilter()
	fd, err := l.injector.Listen(ctx, pid, pidfd, bytesOf(&filter[0], len(filter)))
	if err != nil {
		return err
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		return errors.Join(err, unix.Close(fd))
	}
	s.listener = os.NewFile(uintptr(fd), "seccomp")
	s.serve(pid)
	l.blocks = false
	return l.images.Remove(firstPagesImage)
}

// close ends the injector and the lease. It may be called again.
func (l *lateStandIn) close() {
	l.once.Do(func() {
		l.stop()
		signal.Stop(l.opens)
		if l.injector != nil {
			l.injector.Close()
		}
		l.leased.Close()
		if l.blocks {
			_ = l.images.Remove(firstPagesImage) // the images may be gone
		}
		l.images.Close()
	})
}
