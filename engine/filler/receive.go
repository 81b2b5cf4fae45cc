package filler

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/osfile"
	"drover/internal/wait"
)

// accept waits for the engine and serves its connection until it ends.
func (f *Filler) accept() {
	osfile.GrowTable(f.dir, 4096) // for two userfaultfds of each process
	for {
		c, err := f.listener.AcceptUnix()
		if err != nil {
			f.fail(fmt.Errorf("wait for the engine: %w", err))
			return
		}
		if fromRoot(c) != nil {
			c.Close()
			continue
		}
		f.listener.Close() // a Filler serves only one restore
		if err := f.serveEngine(c); err != nil {
			f.fail(err)
		}
		return
	}
}

// serveEngine opens the memory and handles the engine's packets until it disconnects.
func (f *Filler) serveEngine(c *net.UnixConn) error {
	memory, err := f.config.Memory()
	var spaces []*space
	if err == nil {
		spaces, err = readSpaces(osfile.Path(f.dir, "."))
	}
	f.mu.Lock()
	if f.err != nil || err != nil {
		f.mu.Unlock()
		c.Close() // makes the restore fail
		return err
	}
	f.engine, f.memory, f.spaces, f.missing = c, memory, spaces, len(spaces)
	f.changed.Broadcast()
	f.mu.Unlock()
	for {
		what, file, err := receiveFile(c)
		if err != nil {
			return f.onEngineGone()
		}
		if what == packetCloner && file != nil && f.acceptCloner(file) {
			continue
		}
		if (what == packetRebuilt || what == packetRuns) && file == nil {
			f.mu.Lock()
			f.rebuilt, f.released = true, what == packetRuns
			f.changed.Broadcast()
			f.mu.Unlock()
			continue
		}
		if what != packetCRIU || file == nil || !f.acceptCRIU(file) {
			if file != nil {
				file.Close()
			}
			return fmt.Errorf("the engine sent the unexpected packet %q", what)
		}
	}
}

// onEngineGone handles the engine's disconnection. Once vouch has allowed the release, the tree may be running, so
// filling continues. Before that, the restore fails.
func (f *Filler) onEngineGone() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.vouched {
		return fmt.Errorf("the engine %w", engine.ErrAbandoned)
	}
	f.engine.Close()
	f.engine = nil
	f.changed.Broadcast()
	return nil
}

// vouch tells the engine that it may let the tree run, and sends it a copy of every userfaultfd.
func (f *Filler) vouch(ctx context.Context) error {
	f.mu.Lock()
	f.vouched, f.unheld = true, slices.Clone(f.spaces) // adopt adds children forked from now on
	f.mu.Unlock()
	return f.retrySend(ctx, func() error {
		if f.engine == nil {
			return fmt.Errorf("the engine %w", engine.ErrAbandoned)
		}
		err := f.shareUffdsLocked()
		if err == nil {
			err = f.sendLocked(packetVouched)
		}
		return err
	})
}

// shareUffdsLocked sends the engine the userfaultfds that it does not have yet.
func (f *Filler) shareUffdsLocked() error {
	for len(f.unheld) > 0 && f.engine != nil {
		uffd := f.unheld[0].descriptor()
		if uffd != nil { // else the process has ended
			if err := osfile.Control(uffd, func(fd int) error { return f.sendWithLocked([]int{fd}, packetHeld) }); err != nil {
				return err
			}
		}
		f.unheld = f.unheld[1:]
	}
	return nil
}

// retrySend calls send, with f.mu held, until it no longer returns unix.EAGAIN.
func (f *Filler) retrySend(ctx context.Context, send func() error) error {
	for {
		f.mu.Lock()
		err := f.err
		if err == nil {
			err = send()
		}
		f.mu.Unlock()
		if !errors.Is(err, unix.EAGAIN) {
			return err
		}
		if !wait.Sleep(ctx, sendRetryDelay) {
			return ctx.Err()
		}
	}
}

// sendRetryDelay is the pause when the engine is not reading, for example because it is stopped.
const sendRetryDelay = 2 * time.Millisecond

// sendLocked sends a packet to the engine, if it is connected. It returns unix.EAGAIN if the engine is not reading.
func (f *Filler) sendLocked(packet ...byte) error { return f.sendWithLocked(nil, packet...) }

func (f *Filler) sendWithLocked(fds []int, packet ...byte) error {
	if f.engine == nil {
		return nil
	}
	if errors.Is(osfile.TrySendFDs(f.engine, packet, fds...), unix.EAGAIN) {
		return unix.EAGAIN
	}
	return nil // any other error means the engine is gone, which serveEngine notices too
}

// acceptCRIU starts to read CRIU's connection. It refuses a second one.
func (f *Filler) acceptCRIU(file *os.File) bool {
	conn, err := net.FileConn(file) // duplicates the descriptor
	if err != nil {
		return false
	}
	file.Close()
	c, ok := conn.(*net.UnixConn)
	f.mu.Lock()
	defer f.mu.Unlock()
	if !ok || f.err != nil || f.criu != nil {
		conn.Close()
		return false
	}
	f.criu = c
	f.serving.Go(func() {
		if err := f.listen(c); err != nil {
			f.fail(err)
		}
	})
	return true
}

// CRIU sends 32-bit numbers in host byte order (criu/uffd.c).
const (
	restoreFinished = 0x52535446 // LAZY_PAGES_RESTORE_FINISHED: the tree is about to run
	maxPid          = 1 << 22    // the limit of Linux
	// letGoTime is how long CRIU gets to detach from the tree after restoreFinished. Filling then starts even without
	// packetRuns, which a stopped engine would never send.
	letGoTime = time.Second
)

// listen reads pids and userfaultfds until CRIU disconnects or sends restoreFinished.
func (f *Filler) listen(c *net.UnixConn) error {
	var b [4]byte
	for {
		if _, err := io.ReadFull(c, b[:]); err != nil {
			f.mu.Lock()
			defer f.mu.Unlock()
			if f.vouched { // the tree is held or running, so filling continues
				return nil
			}
			return fmt.Errorf("CRIU %w", engine.ErrAbandoned)
		}
		n := int32(binary.NativeEndian.Uint32(b[:]))
		switch {
		case n == restoreFinished:
			time.AfterFunc(letGoTime, func() {
				f.mu.Lock()
				defer f.mu.Unlock()
				f.released = true
				f.changed.Broadcast()
			})
			return nil
		case n < 0: // a zombie, which has no memory
			continue
		case n == 0 || n > maxPid:
			return fmt.Errorf("CRIU sent %#x in place of a pid", n)
		}
		_, fd, err := receiveByte(c)
		if err := f.take(uint32(n), fd, err); err != nil {
			return err
		}
	}
}

// take calls begin with a descriptor that was received, unless that has failed with err.
func (f *Filler) take(pid uint32, fd int, err error) error {
	var file *os.File
	if err == nil {
		file, err = asUffd(fd)
	}
	if err == nil {
		err = f.begin(uint64(pid), file)
	}
	if err != nil {
		file.Close() // it may be nil
		return fmt.Errorf("take the userfaultfd of process %d: %w", pid, err)
	}
	return nil
}

// begin registers a process's userfaultfd and starts to serve it.
func (f *Filler) begin(pid uint64, uffd *os.File) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := slices.IndexFunc(f.spaces, func(s *space) bool { return s.pid == pid && !s.forked })
	switch {
	case f.err != nil:
		return f.err
	case i < 0:
		return errors.New("the images have no memory of it")
	case f.spaces[i].descriptor() != nil:
		return errors.New("CRIU sent it twice")
	}
	s := f.spaces[i]
	s.mu.Lock()
	s.uffd = uffd
	s.mu.Unlock()
	f.missing--
	f.serving.Go(func() { f.serve(s) })
	f.changed.Broadcast()
	return nil
}

// receiveFile reads one byte and the descriptor sent with it, or nil.
func receiveFile(c *net.UnixConn) (what byte, file *os.File, err error) {
	what, fd, err := receiveByte(c)
	return what, receivedFile(fd), err
}

// receivedFile returns nil for the descriptor -1.
func receivedFile(fd int) *os.File {
	if fd < 0 {
		return nil
	}
	return os.NewFile(uintptr(fd), "received")
}

// asUffd returns the file of a userfaultfd. It closes any other descriptor, because the Filler would read from it.
func asUffd(fd int) (*os.File, error) {
	if to, _ := os.Readlink(osfile.FDPath(fd)); to != "anon_inode:[userfaultfd]" {
		unix.Close(fd)
		return nil, errors.New("the descriptor is not a userfaultfd")
	}
	return unpolled(fd)
}

// receiveByte reads one byte and the descriptor sent with it, or -1. The protocol sends at most one per packet.
func receiveByte(c *net.UnixConn) (what byte, fd int, err error) {
	p, err := osfile.ReceiveFDs(c, make([]byte, 1), 1)
	if err == nil && len(p.Data) == 0 {
		err = io.EOF
	}
	fd = -1
	for _, got := range p.FDs {
		if err == nil && fd < 0 {
			fd = got
		} else {
			unix.Close(got)
		}
	}
	if err != nil {
		return 0, -1, err
	}
	return p.Data[0], fd, nil
}
