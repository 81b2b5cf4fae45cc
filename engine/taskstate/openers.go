package taskstate

import (
	"path"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// RootsFile is the cause for refusing a file for which GainsAsRoots is true. The path follows its Detail.
var RootsFile = &Cause{"would get root's rights through a file that CRIU opens as root: ", "try again when it has closed that file" + orCold}

// checkOpener has patterns for the names of the files whose reads or writes the kernel allows by the rights of their opener alone
// (file.f_cred), by the type of their file system. It leaves out those that only root can open.
var checkOpener = map[int64][]string{
	unix.PROC_SUPER_MAGIC: {
		"pagemap", "stack", "kallsyms", "modules", "iomem", "ioports", // physical and kernel addresses
		"seccomp_cache", "timens_offsets", anyPCIDevice,
	},
	unix.SYSFS_MAGIC:         {"config"},                         // all of a PCI device's configuration
	unix.CGROUP2_SUPER_MAGIC: {"cgroup.procs", "cgroup.threads"}, // moving any process of the host
	unix.CGROUP_SUPER_MAGIC:  {"cgroup.procs", "tasks"},
}

// anyPCIDevice matches the names in the folders of /proc/bus/pci, which are like the file config in sysfs.
const anyPCIDevice = "[0-9a-f][0-9a-f].[0-7]"

// GainsAsRoots reports whether a process could do more with an open file if root had opened it. link is the descriptor in
// /proc, and target what that names.
func GainsAsRoots(pid int, link, target string) bool {
	name := path.Base(target)
	matches := func(pattern string) bool {
		is, _ := path.Match(pattern, name) // the patterns are valid
		return is
	}
	for kind, patterns := range checkOpener {
		var fs unix.Statfs_t
		if !slices.ContainsFunc(patterns, matches) || unix.Statfs(link, &fs) != nil || fs.Type != kind {
			continue
		}
		var st unix.Stat_t // the link's mode tells how the file was opened
		onlyWrites := kind == unix.CGROUP2_SUPER_MAGIC || kind == unix.CGROUP_SUPER_MAGIC
		return (!onlyWrites || unix.Lstat(link, &st) == nil && st.Mode&unix.S_IWUSR != 0) && !isAdministrator(pid)
	}
	return false
}

// isAdministrator reports whether a process has CAP_SYS_ADMIN on this host, or may take it.
func isAdministrator(pid int) bool {
	permitted, _ := strconv.ParseUint(proc.Status(pid).Value("CapPrm"), 16, 64) // a process that has ended has none
	return permitted&(1<<unix.CAP_SYS_ADMIN) != 0 && proc.Namespace(pid, "user") == proc.Namespace(proc.Self, "user")
}
