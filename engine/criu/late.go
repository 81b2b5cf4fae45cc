package criu

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"os/signal"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine/inject"
	"drover/internal/wait"
)

// lateInterceptor attaches an interceptor to CRIU in the middle of a dump. CRIU must suspend and read the tree's seccomp
// filters, which works only while it has no filter itself. It then opens their image, before it scans any pages
// (cr_dump_tasks in criu/cr-dump.c). A file lease on that image blocks CRIU there, while an injector installs the
// interceptor's filter in it.
//
// Until then, a directory occupies the name of the first page image. A CRIU that continues without an interceptor therefore
// fails instead of copying all of the tree's memory.
type lateInterceptor struct {
	log      *slog.Logger
	injector *inject.Injector
	images   *os.Root
	leased   *os.File
	opens    chan os.Signal // SIGIO: another process waits for a file lease of this one
	stop     func()         // cancels the wait for CRIU, and returns once it has ended
	blocks   bool           // the blocking directory exists
	once     sync.Once
}

const filtersImage, firstPagesImage = "seccomp.img", "pages-1.img"

// SparesFiltered reports whether this host can hide a tree's memory from CRIU even if the tree has seccomp filters.
func SparesFiltered() bool { return inject.Supported && mayIntercept() == nil }

// newLateInterceptor prepares a lateInterceptor for a dump into images. The caller closes it.
func (e *Engine) newLateInterceptor(images string) (_ *lateInterceptor, err error) {
	if e.injector == nil || !inject.Supported {
		return nil, inject.ErrMachine
	}
	l := &lateInterceptor{log: e.log, opens: make(chan os.Signal, 1), stop: func() {}}
	if l.images, err = os.OpenRoot(images); err != nil {
		return nil, err
	}
	signal.Notify(l.opens, unix.SIGIO)
	if l.leased, err = l.images.OpenFile(filtersImage, os.O_RDONLY|os.O_CREATE, 0o600); err == nil {
		_, err = unix.FcntlInt(l.leased.Fd(), unix.F_SETLEASE, unix.F_RDLCK)
	}
	if err == nil { // the lease's owner is the calling thread, but the signal needs a process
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
		err = l.injector.Await(context.Background()) // otherwise the frozen tree would wait for the injector to start
	}
	if err != nil {
		l.close()
		return nil, err
	}
	return l, nil
}

// serve attaches s to CRIU in the background, once CRIU has read the tree's filters.
func (l *lateInterceptor) serve(s *interceptor, pid int) {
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
		_, _ = unix.FcntlInt(l.leased.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // the lease may have expired
	}()
}

// attach waits until CRIU opens the leased file, and then installs the filter of s in CRIU.
func (l *lateInterceptor) attach(ctx context.Context, s *interceptor, pid, pidfd int) (err error) {
	for lease := unix.F_RDLCK; lease != unix.F_UNLCK; {
		if err := wait.On(ctx, l.opens); err != nil {
			return err
		}
		if lease, err = unix.FcntlInt(l.leased.Fd(), unix.F_GETLEASE, 0); err != nil {
			return err
		}
	}
	filter := s.filter()
	if !sharesIPC(pid) { // it was put where it is to dump; see proxies
		filter = append(stayInIPC(), filter...)
	}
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
func (l *lateInterceptor) close() {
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
