package doctor

import (
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files/programs"
	"drover/worker/host/mounts"
)

// ReadMounts reads what this host and the tree have mounted.
func (src *filesSource) ReadMounts(root int) (err error) {
	if !src.tree.Spec.SeesMounts() {
		return nil
	}
	if src.hostMounts, err = mounts.Own(); err == nil {
		src.treeMounts, err = mounts.Of(strconv.Itoa(root))
	}
	return err
}

// onHost reports whether an open file is in a file system that the host has mounted too. Such a file system does not
// move with the tree.
func (src *filesSource) onHost(link string) bool {
	var st unix.Stat_t
	if unix.Stat(link, &st) != nil {
		return false
	}
	for _, m := range src.hostMounts {
		if unix.Mkdev(uint32(m.Major), uint32(m.Minor)) == st.Dev {
			return true
		}
	}
	return false
}

// usedMounts lists the mounts of the host that the tree's files and volumes are in.
func (src *filesSource) usedMounts() (used []string) {
	if src.treeMounts == nil {
		return nil
	}
	ofHost := mounts.CommonHostMounts(src.tree.Spec, src.treeMounts, src.hostMounts)
	add := func(file string) {
		for _, m := range ofHost {
			if mounts.Below(m, file) && !slices.Contains(used, m) {
				used = append(used, m)
			}
		}
	}
	for _, f := range src.tree.Inv.Files {
		add(f.Path)
	}
	for _, s := range src.tree.Inv.Sockets {
		add(s)
	}
	for _, m := range mounts.Restricted(src.treeMounts) {
		add(m)
	}
	for _, v := range src.tree.Spec.Volumes {
		add(path.Dir(v.Inside))
		if v.Found {
			add(v.Inside)
		}
	}
	slices.Sort(used)
	return used
}

// sourceMount describes the target's side of a mount point that the tree uses.
type sourceMount struct {
	Here  bool // there is something at the path
	Apart bool // a file system is mounted there
	Fits  bool // the enclosing file system has that path too, beneath any local mounts
}

// InspectMounts examines what this host has at each mount point that the tree uses.
func (dst *filesTarget) InspectMounts(inv workerapi.Inventory) error {
	if len(inv.Mounts) == 0 {
		return nil
	}
	here, err := mounts.Own()
	if err != nil {
		return err
	}
	dst.Mounts = map[string]sourceMount{}
	for i, path := range inv.Mounts {
		var at sourceMount
		_, err := os.Lstat(path)
		at.Here = err == nil
		if m, ok := here.At(path); ok {
			at.Apart = m.Mountpoint == path
		}
		outer := "/"
		for _, o := range inv.Mounts[:i] {
			if mounts.Below(o, path) {
				outer = o
			}
		}
		if dir, err := mounts.Bare(outer); err == nil {
			at.Fits = unix.Faccessat(dir, "."+strings.TrimPrefix(path, strings.TrimSuffix(outer, "/")), unix.F_OK, 0) == nil
			unix.Close(dir)
		}
		dst.Mounts[path] = at
	}
	return nil
}

// CheckMounts checks for the file systems that the tree uses. An ordinary directory will do if it has the tree's files.
func (dst *filesTarget) CheckMounts(f *check.Findings, inv workerapi.Inventory) {
	for _, path := range inv.Mounts {
		switch {
		case dst.lacks(inv, path):
			f.Refuse("mounts", "mount here what "+inv.Host+" has at "+path, "%s is a file system of its own on %s, which the service uses; it is not mounted here", path, inv.Host)
		case !dst.Mounts[path].Fits:
			f.Refuse("mounts", "mount the same directories as on "+inv.Host, "%s lies in a file system that is mounted here and not on %s", path, inv.Host)
		}
	}
}

// lacks reports whether a file system that the tree uses is missing here, and files of the tree with it.
func (dst *filesTarget) lacks(inv workerapi.Inventory, mount string) bool {
	at := dst.Mounts[mount]
	return !at.Here || !at.Apart && slices.ContainsFunc(inv.Files, func(f workerapi.File) bool {
		_, here := dst.Files[f.Path]
		return !here && check.MountOf(inv, f.Path) == mount
	})
}

// coveredFile is the blocker of a file whose path now leads into another mount.
var coveredFile = &check.Blocker{
	Check:  "mounts",
	Detail: "uses a file that a later mount covers, which CRIU cannot dump: ",
	Fix:    "unmount what covers it, or let the program close it",
}

// SuspectCovered adds a suspect if a later mount covers a file that a process uses, so that the file's path now leads
// elsewhere.
func (src *filesSource) SuspectCovered(p *check.Process, link, path string) {
	id, ok := mountID(link)
	at := onMount{id, path}
	if !ok || src.uncovered[at] || strings.HasSuffix(path, check.DeletedMark) {
		return
	}
	src.uncovered[at] = true
	table := src.tree.MountsOf(p)
	top, found := table.At(path)
	if !found || top.ID == id || !slices.ContainsFunc(table, func(m *mountinfo.Info) bool { return m.ID == id }) || programs.Bound(table)[path] != "" {
		return
	}
	src.tree.Suspects.Add(coveredFile, p.Owns(path), func() bool {
		root, _ := os.Readlink(proc.Path(p.Pid, "root")) // in a chroot, the table's paths begin elsewhere
		name, _ := os.Readlink(link)
		used, _ := mountID(link)
		reached, _ := mountID(proc.Path(p.Pid, "root") + path)
		return root == "/" && name == path && used == id && reached != id
	})
}

// onMount is a path on a mount.
type onMount struct {
	mount int
	path  string
}

func mountID(path string) (id int, ok bool) {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC|unix.AT_NO_AUTOMOUNT, unix.STATX_MNT_ID, &st)
	return int(st.Mnt_id), err == nil && st.Mask&unix.STATX_MNT_ID != 0
}
