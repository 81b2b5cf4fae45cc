// Package filelock reads which locks and leases (fcntl(2)) processes have on files, and opens files without breaking a
// lease.
//
// Whoever opens a file with a write lease makes the kernel send SIGIO to its holder, which ends a process by default.
// Start with Opener.
package filelock

import (
	"bufio"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// Held is what a descriptor holds, as its fdinfo tells.
type Held struct {
	Flags     int  // of open(2)
	Exclusive bool // a lock or lease that keeps readers out
	Lease     bool // one that an open for reading may break
}

// Parse reads a descriptor's fdinfo (proc_pid_fdinfo(5)).
func Parse(fdinfo io.Reader) (h Held) {
	for lines := bufio.NewScanner(fdinfo); lines.Scan(); {
		switch f := strings.Fields(lines.Text()); {
		case len(f) == 2 && f[0] == "flags:":
			flags, _ := strconv.ParseUint(f[1], 8, 32)
			h.Flags = int(flags)
		case len(f) > 4 && f[0] == "lock:": // lock: 1: LEASE ACTIVE WRITE 17 fe:00:12 0 EOF
			// A lease that is being broken shows the type that it is to get, not the one that it has.
			lease := f[2] == "LEASE" && (f[4] == "WRITE" || f[3] == "BREAKING")
			h.Lease, h.Exclusive = h.Lease || lease, h.Exclusive || lease || f[4] == "WRITE"
		}
	}
	return h
}

// descriptor names a descriptor of a process.
type descriptor struct{ pid, fd int }

func (d descriptor) path(dir string) string {
	return proc.Path(d.pid, dir+"/"+strconv.Itoa(d.fd))
}

// file identifies an inode.
type file struct{ major, minor, inode uint64 }

// identify returns the regular file at a name in dir, or dir itself for "". It uses cached attributes, so that it does
// not wait for the server of a network file system.
func identify(dir int, name string) (id file, regular bool) {
	var st unix.Statx_t
	err := unix.Statx(dir, name, unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE|unix.STATX_INO, &st)
	return file{uint64(st.Dev_major), uint64(st.Dev_minor), st.Ino}, err == nil && st.Mode&unix.S_IFMT == unix.S_IFREG
}

// openFiles lists the descriptors that the processes have for each regular file.
func openFiles(pids []int) map[file][]descriptor {
	all := map[file][]descriptor{}
	for d := range bpf.NotConnections(pids...) {
		if id, regular := identify(d.Dir, d.Name); regular {
			all[id] = append(all[id], descriptor{d.Pid, d.FD})
		}
	}
	return all
}

// leaseOn returns the write lease on a file, if one of its descriptors has it. The kernel grants such a lease only
// for a file that is open once, so the first descriptor that is still there decides.
func leaseOn(id file, descriptors []descriptor) (Lease, bool) {
	for _, d := range descriptors {
		info, err := os.Open(d.path("fdinfo"))
		if err != nil {
			continue
		}
		held := Parse(info)
		info.Close()
		if now, _ := identify(unix.AT_FDCWD, d.path("fd")); now != id || held.Flags&unix.O_PATH != 0 {
			continue
		}
		if !held.Lease {
			break
		}
		path, _ := os.Readlink(d.path("fd"))
		return Lease{Pid: d.pid, Path: path, fd: d.fd, flags: held.Flags, file: id}, true
	}
	return Lease{}, false
}
