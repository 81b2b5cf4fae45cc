package criu

import (
	"context"
	"errors"
	"os"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// disarm repairs the held tree's one-shot epoll entries; see conns.Disarm. The tree must have its connections.
func (r *restore) disarm(ctx context.Context) (err error) {
	if r.engine.injector == nil || !inject.Supported {
		return nil
	}
	defer func() { err = errs.WrapAs(errs.Failed, err, "restore: set the state of its epoll files") }()
	byPid, err := r.carried.firedEpolls()
	if err != nil || len(byPid)+len(r.repairs.Epolls) == 0 {
		return err
	}
	m, err := membersOf(r.pid, r.repairs.images)
	if err != nil {
		return err
	}
	for _, e := range r.repairs.Epolls {
		if d, isOpen := m.files[e.ID]; isOpen {
			byPid[d.Pid] = append(byPid[d.Pid], image.Epoll{FD: d.FD, Watches: e.Watches})
		}
	}
	injector, err := r.engine.startInjector()
	if err != nil {
		return err
	}
	defer injector.Close()
	pipes := newOwnPipes(m, r.repairs.PipeWriters)
	for inner, epolls := range byPid {
		pid := m.pids[inner]
		if err := pipes.whileReadable(pid, epolls, func() error { return injector.Disarm(ctx, pid, epolls) }); err != nil {
			return err
		}
	}
	return nil
}

// firedEpolls returns the epoll files with an entry that has fired, by the pids of the images.
func (c *carriedFiles) firedEpolls() (map[int][]image.Epoll, error) {
	byPid := map[int][]image.Epoll{}
	if c.list == nil {
		return byPid, nil
	}
	carried, err := c.list()
	for _, t := range carried.Tables {
		for _, e := range t.Epolls {
			if slices.ContainsFunc(e.Watches, image.Watch.HasFired) {
				byPid[t.Pid] = append(byPid[t.Pid], e)
			}
		}
	}
	return byPid, err
}

// ownPipes are the pipes of which a held tree has both ends, so that nobody else uses them.
type ownPipes struct {
	members
	writers map[string]uint64 // the ids of their write ends, by names such as pipe:[7]
}

func newOwnPipes(m members, writers []uint64) ownPipes {
	p := ownPipes{m, map[string]uint64{}}
	for _, id := range writers {
		if d, isOpen := m.files[id]; isOpen {
			p.writers[nameOfFile(m.pids[d.Pid], d.FD)] = id
		}
	}
	delete(p.writers, "")
	return p
}

// nameOfFile returns "" for a descriptor that is not open.
func nameOfFile(pid, fd int) string {
	name, _ := os.Readlink(proc.Path(pid, "fd/"+strconv.Itoa(fd)))
	return name
}

// whileReadable calls f while each empty pipe with an entry that has fired holds a byte, so that it can fire again.
func (p ownPipes) whileReadable(pid int, epolls []image.Epoll, f func() error) (err error) {
	oneByte := func(call func(int, []byte) (int, error)) func(int) error {
		return func(fd int) error { _, err := call(fd, []byte{0}); return err }
	}
	var filled []int
	for _, e := range epolls {
		for _, w := range e.Watches {
			if !w.HasFired() {
				continue
			}
			if writer, isOwn := p.writers[nameOfFile(pid, int(w.FD))]; isOwn && isEmptyReader(pid, int(w.FD)) {
				if err := p.with(writer, oneByte(unix.Write)); err != nil {
					return err
				}
				filled = append(filled, int(w.FD))
			}
		}
	}
	err = f()
	for _, fd := range filled {
		err = errors.Join(err, withCopy(pid, fd, oneByte(unix.Read)))
	}
	return err
}

// isEmptyReader reports whether a descriptor is the read end of an empty pipe, and asks for no SIGIO.
func isEmptyReader(pid, number int) bool {
	unread := 0
	err := withCopy(pid, number, func(fd int) (err error) { unread, err = unix.IoctlGetInt(fd, unix.TIOCINQ); return err })
	return err == nil && unread == 0 && proc.FDInfo(pid, number).OpenFlags()&(unix.O_ACCMODE|unix.O_ASYNC) == unix.O_RDONLY
}
