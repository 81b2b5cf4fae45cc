package conns

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/sockopt"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	"drover/internal/parallel"
)

// Release takes the installed copies out of repair mode, just before the restored tree runs. It is idempotent.
func Release(list image.Carried, root int) error {
	last := make([][]image.SocketOption, len(list.Options))
	for i, options := range list.Options {
		for _, o := range options {
			if isForRelease(o) && slices.ContainsFunc(o.Value, func(b byte) bool { return b != 0 }) {
				last[i] = append(last[i], o)
			}
		}
	}
	return eachSocket(list, root, func(pidfd int, c *image.CarriedConnection) error {
		fd, err := unix.PidfdGetfd(pidfd, int(c.FD), 0)
		if err != nil {
			return errs.Except(err, unix.EBADF) // the process was killed
		}
		defer unix.Close(fd)
		if c.Marks&image.IsCut != 0 {
			return nil
		}
		off := unix.TCP_REPAIR_OFF_NO_WP
		if c.Window.RcvWup != c.RcvNxt { // a window probe carries the acknowledgement that the peer is waiting for
			off = unix.TCP_REPAIR_OFF
		}
		return cmp.Or(unix.SetsockoptInt(fd, unix.SOL_TCP, unix.TCP_REPAIR, off), sockopt.Set(fd, last[c.Options]))
	})
}

// Retract undoes Release for a tree that has not run.
func Retract(list image.Carried, root int) error {
	return eachSocket(list, root, func(pidfd int, c *image.CarriedConnection) error { return repair(unix.PidfdGetfd(pidfd, int(c.FD), 0)) })
}

// Silence puts the originals into repair mode, as CRIU has done with the connections that it has dumped. Call it once the
// tree has left for good, and while its connections are locked. A socket that is closed otherwise keeps sending FIN for
// minutes. It is idempotent.
func Silence(images string, root int) error {
	list, err := image.ReadCarried(images)
	if err != nil || len(list.Tables) == 0 {
		return err
	}
	err = eachSocket(list, root, func(pidfd int, c *image.CarriedConnection) error { return repair(copyOf(pidfd, int(c.FD), c.Inode)) })
	return errors.Join(err, destroyOrphans(list))
}

// repair puts a socket into repair mode and closes this descriptor. It takes the results of the call that has opened it.
func repair(fd int, err error) error {
	if err != nil {
		return errs.Except(err, unix.EBADF) // the process was killed
	}
	defer unix.Close(fd)
	return unix.SetsockoptInt(fd, unix.SOL_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON)
}

// destroyOrphans ends the originals in the host's network whose process was killed while it was held. It ignores their
// local address, because a relay changes that in the list.
func destroyOrphans(list image.Carried) error {
	all, err := socktab.ListTCP(1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_LAST_ACK | 1<<unix.BPF_TCP_CLOSING)
	if all = slices.DeleteFunc(all, func(s socktab.TCP) bool { return s.Inode != 0 }); err != nil || len(all) == 0 {
		return err
	}
	type ends struct {
		port uint16 // the local one
		peer netip.AddrPort
	}
	moved := map[ends]bool{}
	for _, t := range list.Tables {
		for i := range t.Connections {
			moved[ends{t.Connections[i].SourcePort, t.Connections[i].Peer()}] = true
		}
	}
	if all = slices.DeleteFunc(all, func(s socktab.TCP) bool { return !moved[ends{s.Local.Port(), s.Remote}] }); len(all) == 0 {
		return nil
	}
	return socktab.DestroyTCP(all)
}

// eachSocket calls f on all cores for each connection, with a pidfd of its process. It skips processes that have ended.
func eachSocket(list image.Carried, root int, f func(pidfd int, c *image.CarriedConnection) error) (first error) {
	if len(list.Tables) == 0 {
		return nil
	}
	pids := proc.ByInnerPid(root)
	for _, t := range list.Tables {
		if pids[t.Pid] == 0 {
			continue
		}
		if err := errs.Except(eachOf(t, pids[t.Pid], f), unix.ESRCH); err != nil && first == nil {
			first = fmt.Errorf("a connection of process %d: %w", t.Pid, err)
		}
	}
	return first
}

func eachOf(t image.CarriedTable, pid int, f func(pidfd int, c *image.CarriedConnection) error) error {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	return parallel.Each(slices.Collect(slices.Chunk(t.Connections, 256)), func(some []image.CarriedConnection) (first error) {
		for i := range some {
			first = cmp.Or(first, f(pidfd, &some[i]))
		}
		return first
	})
}
