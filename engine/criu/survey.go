package criu

import (
	"bytes"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/internal/proc"
)

// eachDescriptor calls f with the descriptors of a tree and the beginning of what they lead to, such as "socket:[4711]".
// It leaves out what ends or is closed meanwhile.
func eachDescriptor(t engine.Tree, f func(pid, fd int, target string)) {
	var target [32]byte
	for _, pid := range proc.OfTree(t) {
		dir, err := os.Open(fmt.Sprintf("/proc/%d/fd", pid))
		if err != nil {
			continue
		}
		names, _ := dir.Readdirnames(0)
		for _, name := range names {
			if n, err := unix.Readlinkat(int(dir.Fd()), name, target[:]); err == nil {
				fd, _ := strconv.Atoi(name)
				f(pid, fd, string(target[:n]))
			}
		}
		dir.Close()
	}
}

// survey is what CRIU does not ask about a tree's open files.
type survey struct {
	options    map[uint64][]image.SocketOption // by the socket's inode
	semaphores map[image.Descriptor]bool
	failed     map[uint64]error // by the socket's inode; CRIU's own sockets come and go
}

// surveyOf looks at a frozen tree while CRIU dumps it.
func surveyOf(t engine.Tree) survey {
	s := survey{map[uint64][]image.SocketOption{}, map[image.Descriptor]bool{}, map[uint64]error{}}
	defaults := socketDefaults{t.Pid, map[socketKind][]image.SocketOption{}}
	eachDescriptor(t, func(pid, fd int, target string) {
		if number, is := strings.CutPrefix(target, "socket:["); is {
			inode, _ := strconv.ParseUint(strings.TrimSuffix(number, "]"), 10, 64)
			if _, seen := s.options[inode]; !seen {
				s.failed[inode] = withCopy(pid, fd, func(fd int) (err error) { s.options[inode], err = defaults.changed(fd); return err })
			}
		}
		if target == "anon_inode:[eventfd]" {
			info, _ := os.ReadFile(fmt.Sprintf("/proc/%d/fdinfo/%d", pid, fd))
			if bytes.Contains(info, []byte("eventfd-semaphore: 1")) { // Linux tells it since 6.5
				s.semaphores[image.Descriptor{Pid: proc.InnerPid(pid), FD: fd}] = true
			}
		}
	})
	return s
}
