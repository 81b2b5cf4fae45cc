package pids

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/wait"
	"drover/worker/host/mounts"
)

// InitMain is the main function of `drover keeper init`, pid 1 of the namespace. counter is NamespacePlan.Counter, and copied says
// that the process was started in a new mount namespace.
func InitMain(counter string, copied bool) int {
	signal.Ignore() // init's death would kill the tree; with SIGCHLD ignored, the kernel reaps the orphans
	signal.Ignore(unix.SIGCHLD)
	unix.Close(programFD)
	_ = os.WriteFile("/proc/self/comm", []byte("drover-init"), 0)    // for ps
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("-1000"), 0) // a container may forbid it
	setCounter(counter)
	var err error
	if copied {
		err = unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "")
	}
	if err == nil {
		err = replaceProc()
	}
	if say(err); err != nil {
		return 1
	}
	go passNotesOn()
	var o order
	if json.NewDecoder(os.Stdin).Decode(&o) == nil {
		setCounter(strconv.Itoa(o.Last))
		o.follow()
	}
	for pause := time.Millisecond; !alone(); pause = min(2*pause, time.Second) {
		wait.For(pause)
	}
	return 0
}

func say(err error) {
	text := ""
	if err != nil {
		text = strings.ReplaceAll(err.Error(), "\n", "; ")
	}
	fmt.Println(text) // to the worker
}

// alone reports whether the namespace has no other process.
func alone() bool { return errors.Is(unix.Kill(-1, 0), unix.ESRCH) }

// setCounter sets the namespace's last pid, through the host's /proc, which a sandbox has not made read-only.
func setCounter(pid string) {
	if fd, err := unix.Openat(rootFD, "proc/sys/kernel/ns_last_pid", unix.O_WRONLY|unix.O_CLOEXEC, 0); err == nil {
		_, _ = unix.Write(fd, []byte(pid)) // beyond the limit it stays as it is
		unix.Close(fd)
	}
}

// replaceProc mounts the namespace's own /proc, with the options of the present one and all that is mounted in it.
func replaceProc() error {
	table, err := mounts.Of("self")
	if err != nil {
		return err
	}
	old, ok := table.At("/proc")
	if !ok || old.FSType != "proc" {
		return errors.New("nothing is mounted at /proc")
	}
	if err := unix.Mount("", "/proc", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil { // else its unmount would reach the copies
		return fmt.Errorf("make /proc private: %w", err)
	}
	inner := slices.DeleteFunc(slices.Clone(table), func(m *mountinfo.Info) bool { return m.Parent != old.ID })
	slices.SortStableFunc(inner, func(a, b *mountinfo.Info) int { return strings.Compare(a.Mountpoint, b.Mountpoint) })
	var copies []int
	var paths []string
	for _, m := range inner {
		if slices.ContainsFunc(paths, func(above string) bool { return mounts.Below(above, m.Mountpoint) }) {
			continue // it is hidden
		}
		fd, err := unix.OpenTree(unix.AT_FDCWD, m.Mountpoint, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE|unix.AT_NO_AUTOMOUNT)
		if err != nil {
			return fmt.Errorf("copy the mount at %s: %w", m.Mountpoint, err)
		}
		defer unix.Close(fd)
		copies, paths = append(copies, fd), append(paths, m.Mountpoint)
	}
	var flags uintptr
	for option := range strings.SplitSeq(old.Options, ",") {
		flags |= map[string]uintptr{"ro": unix.MS_RDONLY, "nosuid": unix.MS_NOSUID, "nodev": unix.MS_NODEV, "noexec": unix.MS_NOEXEC, "noatime": unix.MS_NOATIME}[option]
	}
	if err := unix.Unmount("/proc", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmount /proc: %w", err)
	}
	if err := unix.Mount("proc", "/proc", "proc", flags, old.VFSOptions); err != nil {
		return fmt.Errorf("mount /proc with %s: %w", old.VFSOptions, err)
	}
	for i, fd := range copies {
		if err := unix.MoveMount(fd, "", unix.AT_FDCWD, paths[i], unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
			return fmt.Errorf("mount %s: %w", paths[i], err)
		}
	}
	return nil
}
