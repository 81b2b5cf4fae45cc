package doctor

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/worker/doctor/check"
	"drover/worker/driver"
	"drover/worker/files/programs"
)

// CRIU calls a deleted file that is still in use a ghost, and copies its content into the images.
const (
	ghostDefault = check.Mebibyte     // the largest ghost that CRIU takes without --ghost-limit
	ghostMost    = driver.MostDeleted // the largest that drover allows
)

// deletedFile is a file that a process uses although the name under which it was opened is gone.
type deletedFile struct {
	check.Owner
	path string
	size int64
	// carried is true on a volume, where the target gets the name too.
	carried bool
	// sealed is true if the service's sandbox forbids writing there, so that CRIU could not create the file again.
	sealed bool
	// inPoints is true for a program, of which checkpoints and restore points have a copy.
	inPoints bool
}

// noteDeleted records an open file whose name was deleted.
func (src *filesSource) noteDeleted(p *check.Process, link, path string, st unix.Stat_t) {
	id := check.Inode{Dev: st.Dev, Ino: st.Ino}
	if src.deletedIno[id] || st.Mode&unix.S_IFMT == unix.S_IFDIR {
		return
	}
	src.deletedIno[id] = true
	f := deletedFile{Owner: p.Owns(""), path: path, size: st.Blocks * 512} // CRIU counts and writes no holes
	_, f.carried = check.VolumeOf(src.tree.Spec, path)
	f.carried = f.carried || src.tree.Sandbox.Carries(path) || src.isSharedMemory(st) || check.IsOn(link, unix.TMPFS_MAGIC) && src.comesAlong(link, path)
	if mount, _ := mountID(link); src.tree.UsesPlaceholder {
		f.sealed = !src.tree.Sandbox.MayWrite(path, mount)
	}
	f.inPoints = !f.carried && !src.tree.HasOwnMounts() && programs.Is(path, st.Mode, st.Size)
	if st.Nlink == 0 {
		src.deleted = append(src.deleted, f)
	} else {
		src.unlinked = append(src.unlinked, f)
	}
}

// CheckDeleted checks the files that are in use although their names were removed, and sets the options that CRIU needs
// for them.
func (src *filesSource) CheckDeleted(f *check.Findings, o *engine.Options) {
	for _, inPoints := range []bool{false, true} {
		if i := slices.IndexFunc(src.deleted, func(d deletedFile) bool { return d.sealed && d.inPoints == inPoints }); i >= 0 {
			f.Refuse("files", "restart it", "process %s uses the deleted file %s, which its sandbox would not let a restore make", src.deleted[i].Owner, src.deleted[i].path)
			f.List[len(f.List)-1].InPoints = inPoints
		}
	}
	var largest deletedFile
	for _, d := range src.deleted {
		if d.size > largest.size {
			largest = d
		}
	}
	switch {
	case largest.size > ghostMost:
		f.Refuse("files", "restart it, or keep it from deleting files it has open", "process %s uses the deleted file %s of %d MiB, and a deleted file may have at most %d GiB",
			largest.Owner, largest.path, (largest.size+check.Mebibyte-1)/check.Mebibyte, ghostMost>>30)
	case largest.size > ghostDefault:
		o.GhostLimit = ghostMost // it may grow until the freeze
		f.Flag("files", fmt.Sprintf("--ghost-limit %dM", o.GhostLimit/check.Mebibyte), "deleted files that are in use move in the images: %s", largest.path)
	case len(src.deleted) > 0:
		f.OK("files", "%d deleted files that are in use move in the images", len(src.deleted))
	}
	if len(src.unlinked) == 0 {
		return
	}
	o.LinkRemap = true
	f.Flag("files", "--link-remap", "%s was opened under a name that is gone and has another", src.unlinked[0].path)
	for _, inPoints := range []bool{false, true} {
		if i := slices.IndexFunc(src.unlinked, func(u deletedFile) bool { return !u.carried && u.inPoints == inPoints }); i >= 0 {
			f.Refuse("files", "put its directory on a volume, which moves with the service", "%s is in use under a name that is gone, and is on no volume: the target cannot get it", src.unlinked[i].path)
			f.List[len(f.List)-1].InPoints = inPoints
		}
	}
}

// ApplyContainerMounts corrects, for a container, which unlinked files move along: all but those in a bind mount that
// stays on the host.
func (src *filesSource) ApplyContainerMounts() {
	for i, u := range src.unlinked {
		src.unlinked[i].carried = src.tree.HostPath(u.path) == ""
	}
}
