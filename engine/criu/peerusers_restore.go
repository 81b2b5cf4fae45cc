package criu

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/sockopt"
	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// userConnections restores the connections of peersImage.
type userConnections struct {
	all    [][]image.Socket // see image.Repairs.UnixConnections
	peers  map[uint64]sockopt.User
	queues map[uint64][]image.Packet
	made   [][2]int // the new sockets, in the order of all
}

// read chooses the connections, and prepares the images for CRIU.
func (c *userConnections) read(images string, files image.Repairs) error {
	list, err := loadList[peerUser](images, peersImage)
	if err != nil || len(list) == 0 {
		return err
	}
	c.peers = map[uint64]sockopt.User{}
	for _, p := range list {
		c.peers[p.ID] = p.User
	}
	var alone []uint64
	for _, ends := range files.UnixConnections() {
		if !c.has(ends[0].ID) {
			continue
		}
		c.all = append(c.all, ends)
		if len(ends) == 1 {
			alone = append(alone, ends[0].ID)
		}
	}
	if c.queues, err = image.Packets(images); err != nil {
		return err
	}
	return image.Disconnect(images, alone)
}

func (c *userConnections) has(id uint64) bool {
	_, has := c.peers[id]
	return has
}

// connect makes the connections in the network namespace of a process. It returns the tree's ends, by the keys under which
// CRIU inherits them.
func (c *userConnections) connect(criu int) (map[string]int, error) {
	if len(c.all) == 0 {
		return nil, nil //nolint:nilnil // there are none
	}
	ns, err := os.Open(proc.Path(criu, "ns/net"))
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	offered := map[string]int{}
	return offered, onDoomedThread([]func() error{enter(ns), func() error {
		for _, ends := range c.all {
			fds, err := sockopt.PairNaming(ends[0].Unix.Kind, c.peers[ends[0].ID], c.peers[ends[len(ends)-1].ID])
			if err != nil {
				return err
			}
			c.made = append(c.made, fds)
			for i, e := range ends {
				offered[fmt.Sprintf("socket:[%d]", e.Inode)] = fds[i]
			}
		}
		return nil
	}})
}

// finish gives the sockets in the held tree their state, except for their options. It closes the ends that were closed.
func (c *userConnections) finish(m members) (err error) {
	defer c.Close()
	for n, ends := range c.all {
		for i, e := range ends {
			for _, p := range c.queues[e.ID] {
				err = errors.Join(err, m.send(c.made[n][1-i], p))
			}
		}
		for i, e := range ends {
			if e.Unix.Shutdown != 0 {
				err = errors.Join(err, unix.Shutdown(c.made[n][i], e.Unix.Shutdown-1))
			}
		}
		if len(ends) == 1 {
			unix.Close(c.made[n][1])
			c.made[n][1] = -1
		}
		for i, e := range ends { // last, so that none of the above sends SIGIO
			err = errors.Join(err, m.setFileState(c.made[n][i], e.Unix))
		}
	}
	return errs.WrapAs(errs.Failed, err, "restore: set the state of its unix connections")
}

func (m members) setFileState(fd int, e *image.UnixEnd) error {
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, e.Flags); err != nil || e.Owner.Pid == 0 {
		return err
	}
	return setOwner(fd, m.pids[e.Owner.Pid], e.Owner)
}

// Close implements io.Closer.
func (c *userConnections) Close() error {
	for _, fds := range c.made {
		unix.Close(fds[0])
		unix.Close(fds[1])
	}
	c.made = nil
	return nil
}
