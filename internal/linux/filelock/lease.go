package filelock

import (
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// Lease is a write lease that a process holds.
type Lease struct {
	Pid  int
	Path string // as the process sees it

	fd, flags int
	file      file
}

// LeaseFix is the advice given to the user when a write lease blocks an operation.
const LeaseFix = "try again when the file is closed, or keep the program from taking leases (Samba: kernel oplocks = no)"

// Leases returns the write leases of the processes, one for each file, sorted by path.
func Leases(pids []int) (all []Lease) {
	for id, descriptors := range openFiles(pids) {
		if l, ok := leaseOn(id, descriptors); ok {
			all = append(all, l)
		}
	}
	slices.SortFunc(all, func(a, b Lease) int { return strings.Compare(a.Path, b.Path) })
	return all
}

func (l Lease) link() string { return descriptor{l.Pid, l.fd}.path("fd") }

// Unreadable says why the file's content cannot be read through the holder's descriptor; "" if it can.
func (l Lease) Unreadable() string {
	var st unix.Stat_t
	switch {
	case unix.Stat(l.link(), &st) != nil || st.Size == 0:
		return ""
	case l.flags&unix.O_ACCMODE == unix.O_WRONLY:
		return "it is open only for writing"
	case l.flags&unix.O_DIRECT != 0:
		return "it is open with O_DIRECT"
	}
	return ""
}

// Undumpable says why CRIU would have to open the file a second time, in a dump or a restore of the processes; "" if
// it need not.
func (l Lease) Undumpable(pids []int) string {
	var st unix.Stat_t
	var fs unix.Statfs_t
	switch {
	case unix.Stat(l.link(), &st) != nil || unix.Statfs(l.link(), &fs) != nil:
		return "" // it was closed meanwhile
	case st.Nlink == 0:
		return "it is deleted"
	case fs.Type == unix.TMPFS_MAGIC && hasOwnMounts(l.Pid):
		return "it is on a tmpfs"
	case slices.ContainsFunc(pids, l.isMappedBy):
		return "it is mapped"
	}
	return ""
}

func hasOwnMounts(pid int) bool {
	return proc.Namespace(pid, "mnt") != proc.Namespace(proc.ThisThread, "mnt")
}

func (l Lease) isMappedBy(pid int) bool {
	path := strings.ReplaceAll(l.Path, `\012`, "\n") // maps does not tell the two apart
	for m := range proc.Mappings(pid) {
		if m.Path == path {
			return true
		}
	}
	return false
}

// Holders returns all processes of this host if one of them has a lease, and otherwise none. It may wait for the kernel
// for tens of milliseconds.
func Holders() (pids []int) {
	locks, err := os.ReadFile("/proc/locks")
	if err == nil && !strings.Contains(string(locks), " LEASE ") {
		return nil
	}
	pids, _ = proc.All() // /proc/locks names only who took a lease, and a child may have inherited it
	return pids
}
