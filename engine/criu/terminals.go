package criu

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// terminalsImage lists the owners and modes of the tree's pseudo-terminals. CRIU creates each as root, and restores the
// owner only of one that is open. A user's program that holds just the master could then not open its terminal.
const terminalsImage = "drover-terminals.img"

// terminal is a file in /dev/pts.
type terminal struct {
	Master         image.Descriptor
	UID, GID, Mode uint32
}

// saveTerminals writes terminalsImage for a frozen tree, if CRIU has dumped a terminal.
func saveTerminals(root int, images string) error {
	var all []terminal
	if _, err := os.Stat(filepath.Join(images, "tty-info.img")); err != nil {
		return saveList(images, terminalsImage, all)
	}
	for d := range bpf.NotConnections(proc.Below(root)...) {
		if !strings.HasSuffix(d.Target(), "/ptmx") || !isMaster(d.Pid, d.FD) {
			continue
		}
		var st unix.Stat_t
		if err := withTerminal(d.Pid, d.FD, func(path string) error { return unix.Stat(path, &st) }); err != nil {
			return errs.New(errs.Failed, "dump pid %d: read the owner of a terminal: %w", root, err)
		}
		all = append(all, terminal{image.Descriptor{Pid: proc.InnerPid(d.Pid), FD: d.FD}, st.Uid, st.Gid, st.Mode & 0o777})
	}
	return saveList(images, terminalsImage, all)
}

// restoreTerminals gives the terminals of a restored tree their owners and modes.
func restoreTerminals(root int, images string) error {
	all, err := loadList[terminal](images, terminalsImage)
	if len(all) == 0 {
		return err
	}
	pids := pidsOf(root)
	for _, t := range all {
		if pid := pids[t.Master.Pid]; isMaster(pid, t.Master.FD) {
			err = errors.Join(err, withTerminal(pid, t.Master.FD, func(path string) error {
				return errors.Join(unix.Chmod(path, t.Mode&0o777), unix.Chown(path, int(t.UID), int(t.GID)))
			}))
		}
	}
	if err != nil {
		return errs.New(errs.Failed, "restore: set the owner of a terminal: %w", err)
	}
	return nil
}

// hasTerminal reports whether a tree has the master of a pseudo-terminal open.
func hasTerminal(root int) bool {
	for d := range bpf.NotConnections(proc.Below(root)...) {
		if strings.HasSuffix(d.Target(), "/ptmx") {
			return true
		}
	}
	return false
}

// isMaster reports whether a descriptor is the master of a pseudo-terminal.
func isMaster(pid, fd int) bool { return proc.FDInfo(pid, fd).Value("tty-index") != "" }

// withTerminal calls f with a path to the terminal of a master. The terminal is not opened, which the master would notice.
func withTerminal(pid, master int, f func(path string) error) error {
	return withCopy(pid, master, func(fd int) error {
		peer, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.TIOCGPTPEER, unix.O_PATH|unix.O_CLOEXEC)
		if errno != 0 {
			return fmt.Errorf("descriptor %d of process %d: %w", master, pid, errno)
		}
		defer unix.Close(int(peer))
		return f("/proc/self/fd/" + strconv.Itoa(int(peer)))
	})
}
