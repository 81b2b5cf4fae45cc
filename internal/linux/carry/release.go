package carry

import (
	"cmp"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/image"
	"drover/internal/linux/proc"
	"drover/internal/linux/sockopt"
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

// Silence puts the originals into repair mode, as CRIU has done with the connections that it has dumped. Call it once the
// tree has left for good. A socket that is closed otherwise keeps sending FIN for minutes. It is idempotent.
func Silence(images string, root int) error {
	list, err := image.ReadCarried(images)
	if err != nil {
		return err
	}
	return eachSocket(list, root, func(pidfd int, c *image.CarriedConnection) error {
		fd, err := copyOf(pidfd, int(c.FD), c.Inode)
		if err != nil {
			return errs.Except(err, unix.EBADF)
		}
		defer unix.Close(fd)
		return unix.SetsockoptInt(fd, unix.SOL_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON)
	})
}

// eachSocket calls f on all cores for each connection, with a pidfd of its process. It skips processes that have ended.
func eachSocket(list image.Carried, root int, f func(pidfd int, c *image.CarriedConnection) error) (first error) {
	if len(list.Tables) == 0 {
		return nil
	}
	pids := map[int]int{}
	for _, pid := range proc.Below(root) {
		pids[proc.InnerPid(pid)] = pid
	}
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
