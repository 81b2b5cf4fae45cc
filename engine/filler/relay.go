package filler

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/wait"
)

// The protocol has three parties:
//
//  1. CRIU connects to criuSocket in its working directory and sends each process's pid and userfaultfd (criu/uffd.c).
//  2. The engine accepts that connection and passes it to the Filler, which listens on Socket. The engine keeps a copy,
//     because CRIU sends a last message at the release and kills the tree if the other end is closed.
//  3. The Filler sends copies of the userfaultfds to the engine, then packetVouched, without which the engine does not
//     commit, and finally packetFilled. If it disconnects before that, the engine kills a released tree.
const (
	// Socket is the name of the Filler's socket in the image directory.
	Socket = "fill.socket"

	criuSocket = "lazy-pages.socket" // LAZY_PAGES_SOCK_NAME in criu/uffd.c
)

// The first byte of a packet between engine and Filler. Each comment names the sender.
const (
	packetCRIU    = 'C' // engine: carries CRIU's connection
	packetRebuilt = 'R' // engine: the restore is held, and every mapping is at its final address
	packetRuns    = 'G' // engine: the release has succeeded or failed
	packetCloner  = 'L' // engine: carries a tasks.ForkLink
	packetHeld    = 'U' // Filler: carries a userfaultfd to keep open until packetFilled
	packetVouched = 'V' // Filler: it has every page and has sent every userfaultfd
	packetFilled  = 'F' // Filler: done; the engine closes the userfaultfds and disconnects
)

// Relay is the engine's side of a lazy restore. It connects CRIU to the Filler and keeps the tree from reading wrong
// memory if the Filler dies.
type Relay struct {
	images   *os.File
	kill     func() error
	filler   *net.UnixConn
	listener *net.UnixListener
	done     chan struct{} // closed when forwardCRIU returns
	over     chan struct{} // closed when watchFiller returns

	mu       sync.Mutex
	criu     *net.UnixConn // kept open for CRIU's last message
	held     []int         // userfaultfds, kept open until the memory is filled; as files, each fault would wake Go's poller
	vouched  bool
	released bool // the tree may run
	filled   bool
	lost     error // why the memory will not be filled
	closed   bool
}

// NewRelay connects to the Filler and waits for CRIU in the background. It returns errs.Invalid if no Filler is
// listening. The caller keeps images open until Close.
//
// kill must kill every process of the tree and return nil when none is left. If the Filler is lost while a released
// tree needs it, kill is retried until it succeeds.
func NewRelay(images *os.File, kill func() error) (*Relay, error) {
	filler, err := net.DialUnix("unixpacket", nil, &net.UnixAddr{Net: "unixpacket", Name: osfile.Path(images, Socket)})
	if err != nil {
		return nil, errs.New(errs.Invalid, "no filler is listening in %s: %w", images.Name(), err)
	}
	r := &Relay{images: images, kill: kill, filler: filler, done: make(chan struct{}), over: make(chan struct{})}
	if err := fromRoot(filler); err != nil {
		filler.Close()
		return nil, err
	}
	if r.listener, err = listenIn(images, criuSocket, "unix"); err != nil {
		filler.Close()
		return nil, fmt.Errorf("listen for CRIU: %w", err)
	}
	go r.forwardCRIU(r.listener)
	go r.watchFiller()
	return r, nil
}

// forwardCRIU passes CRIU's connection to the Filler.
func (r *Relay) forwardCRIU(l *net.UnixListener) {
	defer close(r.done)
	c := r.awaitCRIU(l)
	if c == nil {
		return
	}
	if r.pass(c) != nil {
		c.Close() // CRIU gives up
	}
}

// awaitCRIU accepts CRIU's connection. It returns nil if the Relay is closed first.
func (r *Relay) awaitCRIU(l *net.UnixListener) *net.UnixConn {
	defer removeIn(r.images, criuSocket)
	defer l.Close()
	for {
		c, err := l.AcceptUnix()
		if err != nil {
			return nil
		}
		if fromRoot(c) == nil && r.keep(c) {
			return c
		}
		c.Close()
	}
}

// watchFiller handles the Filler's packets until it finishes or disconnects.
func (r *Relay) watchFiller() {
	defer close(r.over)
	for {
		packet, fd, err := receiveByte(r.filler)
		r.mu.Lock()
		if fd >= 0 {
			r.held = append(r.held, fd)
		}
		switch {
		case err != nil:
			r.mu.Unlock()
			r.onFillerGone()
			return
		case packet == packetVouched:
			r.vouched = true
		case packet == packetFilled:
			r.filled = true
			r.mu.Unlock()
			r.closeUffds()
			r.filler.Close()
			return
		}
		r.mu.Unlock()
	}
}

// closeUffds closes the userfaultfds. Each takes long enough that Release should not wait for it.
func (r *Relay) closeUffds() {
	r.mu.Lock()
	held := r.held
	r.held = nil
	r.mu.Unlock()
	for _, fd := range held {
		unix.Close(fd)
	}
}

// onFillerGone handles the loss of the Filler. It kills a released tree while the tree's faults are still blocked.
// Before the release it drains CRIU's connection instead. Otherwise userfaultfds queued in the socket would block their
// processes forever, and the restore would never reach its hold.
func (r *Relay) onFillerGone() {
	r.mu.Lock()
	r.lost = errors.New("the filler exited before the service's memory was filled")
	released, criu := r.released, r.criu
	r.mu.Unlock()
	for released && r.kill() != nil {
		wait.For(killRetryDelay) // retrying is the only safe option
	}
	r.closeUffds()
	r.filler.Close()
	if !released && criu != nil {
		go discard(criu)
	}
}

// LinkCloner gives the Filler its end of a connection with the injector that clones the tree's plain forks.
func (r *Relay) LinkCloner(socket *os.File) error {
	return osfile.SendFiles(r.filler, []byte{packetCloner}, socket)
}

// Rebuilt tells the Filler that the restore is held, so that it may fill pages. Until then CRIU still moves mappings.
func (r *Relay) Rebuilt() error {
	if _, err := r.filler.Write([]byte{packetRebuilt}); err != nil {
		return fmt.Errorf("notify the filler: %w", err)
	}
	return nil
}

// Runs tells the Filler that CRIU has detached from the tree, successfully or not, so that background filling can
// start. Earlier filling would slow down CRIU, which still changes the mappings.
func (r *Relay) Runs() {
	_, _ = r.filler.Write([]byte{packetRuns}) // a Filler that is gone needs no notice
}

// Release returns nil if the tree may run, that is, if its memory is filled or vouched for. From then on the tree is
// killed if the Filler is lost. Release does not block. An error that wraps engine.ErrLost is final.
func (r *Relay) Release() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.filled:
	case r.lost != nil:
		return fmt.Errorf("%w: %w", r.lost, engine.ErrLost)
	case r.closed:
		return errors.New("the service's memory was not filled")
	case !r.vouched:
		return errors.New("nobody vouches for the service's memory yet")
	}
	r.released = true
	return nil
}

// discard drains CRIU's connection and closes the descriptors that arrive.
func discard(c *net.UnixConn) {
	for {
		_, file, err := receiveFile(c)
		if file != nil {
			file.Close()
		}
		if err != nil {
			return
		}
	}
}

// keep stores CRIU's connection. It returns false if the Relay is closed.
func (r *Relay) keep(c *net.UnixConn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.closed {
		r.criu = c
	}
	return !r.closed
}

func (r *Relay) pass(c *net.UnixConn) error {
	f, err := c.File()
	if err != nil {
		return err
	}
	defer f.Close()
	fd := int(f.Fd()) // switches the socket to blocking mode, for c too
	err = osfile.SendFDs(r.filler, []byte{packetCRIU}, fd)
	return errors.Join(err, unix.SetNonblock(fd, true))
}

// Close closes the connection to CRIU, which must have exited, and the one to the Filler unless a released tree still
// needs it. It always returns nil.
func (r *Relay) Close() error {
	r.listener.Close()
	r.mu.Lock()
	r.closed = true
	released := r.released
	if r.criu != nil { // keep no longer sets it
		r.criu.Close()
	}
	r.mu.Unlock()
	if !released {
		r.filler.Close()
		<-r.over
	}
	<-r.done
	return nil
}

// listenIn binds a root-only Unix socket in dir and replaces any old one. The path of dir may exceed the limit for
// socket paths. The caller removes the socket with removeIn.
func listenIn(dir *os.File, name, network string) (*net.UnixListener, error) {
	removeIn(dir, name)
	path := osfile.Path(dir, name)
	l, err := net.ListenUnix(network, &net.UnixAddr{Net: network, Name: path})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	if err := os.Chmod(path, 0o600); err != nil {
		l.Close()
		removeIn(dir, name)
		return nil, err
	}
	return l, nil
}

func removeIn(dir *os.File, name string) {
	_ = unix.Unlinkat(int(dir.Fd()), name, 0) // the directory may already be gone
}

// fromRoot returns an error unless the peer is root.
func fromRoot(c *net.UnixConn) error {
	peer, err := osfile.Peer(c)
	if err == nil && peer.Uid != 0 {
		return fs.ErrPermission
	}
	return err
}
