package manager

import (
	"cmp"
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/wait"
	"drover/worker/host/mounts"
)

// ContainerdSocket is where the host's containerd listens.
const ContainerdSocket = "/run/containerd/containerd.sock"

// ListenerOf returns the process that listens at a unix socket, or 0.
func ListenerOf(socket string) int {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socket})
	if err != nil {
		return 0
	}
	defer conn.Close()
	peer, err := osfile.Peer(conn)
	if err != nil {
		return 0
	}
	return int(peer.Pid)
}

// RootAt returns the data directory of the containerd that listens at a socket, or "".
func RootAt(socket string) string {
	for d := range proc.Descriptors(ListenerOf(socket)) {
		file, _ := os.Readlink(d.Path()) // it may have been closed
		if root, ok := strings.CutSuffix(file, "/io.containerd.metadata.v1.bolt/meta.db"); ok {
			return root
		}
	}
	return ""
}

// UpperDir returns the writable layer of a process's root, or "". containerd's image store does not tell it.
func UpperDir(pid int) string { return rootOption(pid, "upperdir=") }

// LowerDirs returns the other layers of a process's root, the top one first.
func LowerDirs(pid int) (dirs []string) {
	lower := rootOption(pid, "lowerdir=")
	if lower == "" {
		return nil
	}
	snapshots := filepath.Dir(filepath.Dir(UpperDir(pid)))
	for dir := range strings.SplitSeq(lower, ":") {
		if !filepath.IsAbs(dir) { // containerd shortens a long list
			dir = filepath.Join(snapshots, dir)
		}
		dirs = append(dirs, dir)
	}
	return dirs
}

// rootOption returns what follows a prefix among the mount options of a process's root, or "".
func rootOption(pid int, prefix string) string {
	table, _ := mounts.Of(strconv.Itoa(pid)) // one that has ended has none
	for _, m := range table {
		for option := range strings.SplitSeq(m.VFSOptions, ",") {
			if dir, ok := strings.CutPrefix(option, prefix); ok && m.Mountpoint == "/" {
				return dir
			}
		}
	}
	return ""
}

// RuncStreams returns the pipes that runc has given the container's first process, which may have closed them.
func RuncStreams(c Container) (s Streams, err error) {
	var options struct{ Root string }
	b, _ := os.ReadFile(filepath.Join(c.Bundle, "options.json")) // the shim has defaults
	_ = json.Unmarshal(b, &options)
	var state struct {
		Streams Streams `json:"external_descriptors"`
	}
	if b, err = os.ReadFile(filepath.Join(cmp.Or(options.Root, "/run/containerd/runc"), filepath.Base(filepath.Dir(c.Bundle)), c.ID, "state.json")); err == nil {
		err = json.Unmarshal(b, &state)
	}
	for fd, name := range state.Streams {
		if strings.HasPrefix(name, "pipe:") {
			s[fd] = name
		}
	}
	return s, errs.WrapAs(errs.Failed, err, "read what runc knows of container %.12s", c.ID)
}

// AwaitLog waits up to readsWithin for the pipes to be drained, and up to restsWithin for their reader to become idle.
// The second limit is short, because other containers may keep the reader busy.
const readsWithin, restsWithin = time.Second, 20 * time.Millisecond

// AwaitLog waits until what a frozen container has written has passed through its shim into its log. daemon returns the pid
// of the process that writes the log: dockerd or containerd.
func AwaitLog(ctx context.Context, c Container, daemon func() int) {
	until := func(limit time.Duration, done func() bool) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		wait.Until(ctx, 200*time.Microsecond, done)
	}
	first, _ := proc.Stat(c.Pid) // one that has ended has no shim
	streams, _ := RuncStreams(c) // without them the fifos remain
	for _, reader := range []int{first.Parent, daemon()} {
		until(readsWithin, func() bool { return !hasUnread(c, first.Parent, streams) })
		until(restsWithin, func() bool {
			return !proc.HasThread(reader, func(t proc.Process) bool { return t.State == "R" || t.State == "D" })
		})
	}
}

// hasUnread reports whether a shim has output of the container in its pipes, or in its fifos to dockerd. Those of an exec do
// not count: a dockerd that has restarted leaves them unread.
func hasUnread(c Container, shim int, s Streams) bool {
	for d := range proc.Descriptors(shim) {
		name, err := os.Readlink(d.Path())
		process, stream, _ := strings.Cut(filepath.Base(name), "-")
		fifo := (process == c.ID || process == "init") && (stream == "stdout" || stream == "stderr")
		if err != nil || !fifo && !slices.Contains(s[1:], name) {
			continue
		}
		fd, err := osfile.DuplicateFrom(shim, d.FD)
		if err != nil {
			continue
		}
		n, _ := unix.IoctlGetInt(fd, unix.TIOCINQ) // a descriptor of a path has nothing
		if unix.Close(fd); n > 0 {
			return true
		}
	}
	return false
}
