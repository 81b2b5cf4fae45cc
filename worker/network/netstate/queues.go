package netstate

import (
	"errors"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/internal/linux/rawnl"
	"drover/worker/network"
	"drover/worker/network/sockets"
)

// CRIU attaches a descriptor of /dev/net/tun only to a link that it has made itself. So it restores them unattached
// (image.DetachTuns), and drover attaches them while the tree is held.

// queue is a descriptor that is attached to a tun or tap link.
type queue struct {
	sockets.Descriptor
	Link     string `json:"link"`
	Disabled bool   `json:"disabled,omitempty"` // one of several queues that gets no packets
	Header   int    `json:"header"`             // TUNSETVNETHDRSZ
	Buffer   int    `json:"buffer"`             // TUNSETSNDBUF
}

func (l link) isTun() bool    { return l.Kind == "tun" }
func (l link) persists() bool { return rawnl.IsSet(rawnl.Parse(l.Data).Get(unix.IFLA_TUN_PERSIST)) }

// Attached names the links to which descriptors of the tree are attached.
func (s *State) Attached() (links []string) {
	for _, q := range s.Queues {
		links = append(links, q.Link)
	}
	return links
}

// readQueues adds the descriptors that the processes have attached to links of the namespace that was read.
func (s *State) readQueues(nsPath string, pids []int) error {
	if !slices.ContainsFunc(s.Links, link.isTun) {
		return nil
	}
	ns, err := network.Inode(nsPath)
	if err != nil {
		return err
	}
	tree := sockets.NewTree(pids)
	for _, pid := range pids {
		for d := range bpf.NotConnections(pid) {
			if d.Object() != "" || !strings.Contains(string(proc.FDInfo(pid, d.FD)), "\niff:") {
				continue
			}
			q := queue{Descriptor: sockets.DescriptorOf(pid, d.FD)}
			err := tree.With(q.Descriptor, func(fd, _ int) error { return q.read(fd, ns) })
			if err != nil && !errors.Is(err, unix.ESRCH) && !errors.Is(err, unix.EBADF) {
				return errs.New(errs.Failed, "look at the tun device of process %d: %w", pid, err)
			}
			if q.Link != "" {
				s.Queues = append(s.Queues, q)
			}
		}
	}
	for _, l := range s.Links {
		if l.isTun() && !l.persists() && !slices.Contains(s.Attached(), l.Name) {
			s.stuck("link %s (a process outside the service has it open)", l.Name)
		}
	}
	return nil
}

// read fills in q, unless the descriptor is not attached to a link of the namespace with that inode.
func (q *queue) read(fd int, ns uint64) error {
	request, _ := unix.NewIfreq("")
	if unix.IoctlIfreq(fd, unix.TUNGETIFF, request) != nil {
		return nil // it is not attached
	}
	its, err := unix.IoctlRetInt(fd, unix.TUNGETDEVNETNS)
	if err != nil {
		return err
	}
	defer unix.Close(its)
	var st unix.Stat_t
	if err := unix.Fstat(its, &st); err != nil || st.Ino != ns {
		return err
	}
	header, noHeader := unix.IoctlGetUint32(fd, unix.TUNGETVNETHDRSZ)
	buffer, noBuffer := unix.IoctlGetUint32(fd, unix.TUNGETSNDBUF)
	q.Link, q.Disabled, q.Header, q.Buffer = request.Name(), request.Uint16()&unix.IFF_DETACH_QUEUE != 0, int(header), int(buffer)
	return errors.Join(noHeader, noBuffer)
}

// Attach attaches the descriptors of the rebuilt processes to the links that Configure has made.
func (s *State) Attach(pids []int) error {
	if len(s.Queues) == 0 {
		return nil
	}
	tree := sockets.NewTree(pids)
	for _, q := range s.Queues {
		l, _ := named(s.Links, q.Link)
		if err := tree.With(q.Descriptor, func(fd, _ int) error { return q.attach(fd, l) }); err != nil {
			return errs.New(errs.Failed, "attach descriptor %d of process %d to link %s: %w", q.FD, q.Pid, q.Link, err)
		}
	}
	return nil
}

func (q queue) attach(fd int, l link) error {
	request, _ := unix.NewIfreq("")
	if unix.IoctlIfreq(fd, unix.TUNGETIFF, request) == nil { // another descriptor of the same open file came first
		return nil
	}
	if err := l.attach(fd); err != nil {
		return err
	}
	err := errors.Join(unix.IoctlSetPointerInt(fd, unix.TUNSETVNETHDRSZ, q.Header), unix.IoctlSetPointerInt(fd, unix.TUNSETSNDBUF, q.Buffer))
	if !l.persists() {
		err = errors.Join(err, unix.IoctlSetInt(fd, unix.TUNSETPERSIST, 0))
	}
	if q.Disabled {
		request.SetUint16(unix.IFF_DETACH_QUEUE)
		err = errors.Join(err, unix.IoctlIfreq(fd, unix.TUNSETQUEUE, request))
	}
	return err
}
