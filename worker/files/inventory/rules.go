package inventory

import (
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/worker/host/mounts"
	"drover/worker/host/packages"
)

// diskTypes are the file systems whose files exist on one host alone, and outlast a boot.
var diskTypes = []string{"ext2", "ext3", "ext4", "xfs", "btrfs", "zfs", "f2fs", "bcachefs", "jfs", "ntfs3", "exfat", "vfat"}

// renewRules reads the packages and the mounts again if they have changed, and makes stale what that concerns.
func (inv *Inventory) renewRules() error {
	inv.renewing.Lock()
	defer inv.renewing.Unlock()
	was := inv.rules // only this function replaces them
	stamp := packages.StampOf(inv.cfg.Root)
	mounted := inv.watch.mountsHaveChanged()
	if was != nil && was.stamp == stamp && !mounted {
		return nil
	}
	now := &rules{stamp: stamp}
	if was != nil && was.stamp == stamp {
		now.packages = was.packages
	} else {
		now.packages = packages.ReadDatabase(inv.cfg.Root).Files()
	}
	if err := now.readMounts(inv.cfg); err != nil {
		return err
	}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.rules = now
	if was == nil {
		return nil
	}
	if was.stamp != stamp {
		inv.top.markPackagedStale(was.packages, now.packages)
	}
	for _, at := range slices.Concat(was.mounts, now.mounts) {
		if d := inv.top.find(parentOf(at)); d != nil && slices.Contains(was.mounts, at) != slices.Contains(now.mounts, at) {
			d.markStale()
		}
	}
	return nil
}

func (r *rules) readMounts(cfg Config) error {
	table, err := mounts.Own()
	if err != nil {
		return err
	}
	for _, m := range table {
		at, isBelow := strings.CutPrefix(m.Mountpoint, cfg.Root)
		if !isBelow || !path.IsAbs(at) || at == "/" || ClassOf(at) == Identity {
			continue
		}
		r.mounts = append(r.mounts, at)
		if slices.Contains(diskTypes, m.FSType) {
			r.addForeignFile(cfg, backingFileOf(m.Source)) // its files count at the mount point
		}
		if !slices.Contains(diskTypes, m.FSType) && (at != "/tmp" || m.FSType != "tmpfs") {
			r.foreign.Add(at)
		}
	}
	swaps, _ := os.ReadFile("/proc/swaps") // a kernel may have none
	for line := range strings.Lines(string(swaps)) {
		file, _, _ := strings.Cut(line, " ")
		r.addForeignFile(cfg, file)
	}
	for _, dir := range cfg.Hidden {
		for _, alias := range Aliases(table, mounts.Resolve(dir)) {
			r.foreign.Add(strings.TrimPrefix(alias, cfg.Root))
		}
	}
	return nil
}

// addForeignFile leaves out a file that the kernel uses as a disk. Anything but a path is ignored.
func (r *rules) addForeignFile(cfg Config, file string) {
	if at, isBelow := strings.CutPrefix(file, cfg.Root); isBelow && path.IsAbs(at) {
		r.foreign.Add(at)
		r.mounts = append(r.mounts, at)
	}
}

// backingFileOf returns the file behind a loop device, or "".
func backingFileOf(device string) string {
	text, _ := os.ReadFile("/sys/block/" + path.Base(device) + "/loop/backing_file")
	return strings.TrimSuffix(string(text), "\n")
}

// Aliases returns a path, and the other paths that lead to the same directory through bind mounts.
func Aliases(table mounts.Table, dir string) []string {
	all := []string{dir}
	own, known := table.At(dir)
	if !known {
		return all
	}
	inner := path.Join(own.Root, strings.TrimPrefix(dir, own.Mountpoint))
	for _, m := range table {
		if m != own && m.Major == own.Major && m.Minor == own.Minor && mounts.Below(m.Root, inner) {
			all = append(all, path.Join(m.Mountpoint, strings.TrimPrefix(inner, m.Root)))
		}
	}
	return all
}

// IsShipped reports whether the file at a path is as a package has installed it, or is a link that is derived from
// packages. root is the prefix of the path.
func IsShipped(packages packages.Files, root, file string, st *unix.Stat_t) bool {
	switch {
	case st.Mode == unix.S_IFREG && st.Size == 0 && st.Uid == 0: // drover's mount point for the copy of a program
		return true
	case st.Mode&unix.S_IFMT == unix.S_IFBLK: // on another host its number is another disk's
		return true
	case packages.IsEmpty():
		return IsPackageArea(file)
	case packages.IsShipped(file, st):
		return true
	}
	if st.Mode&unix.S_IFMT != unix.S_IFLNK {
		return false
	}
	to, _ := os.Readlink(root + file) // one that is gone is none of these
	isCertificate := parentOf(file) == "/etc/ssl/certs" && (!path.IsAbs(to) || strings.Contains(to, "/share/ca-certificates/"))
	isUnitAlias := parentOf(file) == "/etc/systemd/system" && strings.Contains(to, "/lib/systemd/system/")
	return isCertificate || isUnitAlias || strings.HasPrefix(to, "/etc/alternatives/")
}
