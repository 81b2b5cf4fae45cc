package doctor

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

const compareByHand = "compare it by hand, as with sha256sum"

// CheckFiles compares the open and mapped files that do not move with the tree. The first few mismatches each get a
// finding, so that the user can fix them together.
func (dst *filesTarget) CheckFiles(f *check.Findings, inv workerapi.Inventory) {
	const most = 20
	bad, told := 0, 0
	coming := dst.checkPrograms(f, inv)
	uncompared := map[string][]string{} // paths, by why they could not be compared
	var unread []workerapi.File         // not yet fully hashed on both hosts
	for _, want := range inv.Files {
		have, here := dst.Files[want.Path]
		if m := check.MountOf(inv, want.Path); !here && m != "" && dst.lacks(inv, m) {
			bad++ // CheckMounts has said why
			continue
		}
		switch c := compare(inv, want, have, here); {
		case slices.Contains(coming, want.Path):
		case c.differs != "":
			bad++
			if told++; told <= most {
				fix := dst.fixFile(inv, want) + orRun(inv, want)
				preparable := !here && isPrepared(want)
				if preparable {
					fix = f.PrepareOr(inv, fix)
				}
				f.Refuse("files", fix, "%s %s", want.Path, c.differs)
				if preparable {
					f.Unprepared(inv)
				}
			}
		case c.uncompared != "":
			uncompared[c.uncompared] = append(uncompared[c.uncompared], want.Path)
		case c.unread:
			unread = append(unread, want)
		}
	}
	if told > most {
		f.Refuse("files", "make the hosts' files equal", "%d more files differ", told-most)
	}
	for _, why := range slices.Sorted(maps.Keys(uncompared)) {
		f.UndecidedEach(inv.Spec, "files", check.Uncompared, uncompared[why], compareByHand, "compared by size and mode only, because "+why+": %s")
	}
	dst.checkUnread(f, inv, unread)
	if bad+len(uncompared)+len(unread) == 0 {
		f.OK("files", "%d open or mapped files are here and equal", len(inv.Files)-len(coming))
	}
}

// checkUnread refuses a move while some files are not yet fully hashed. The next check continues the hashing.
func (dst *filesTarget) checkUnread(f *check.Findings, inv workerapi.Inventory, unread []workerapi.File) {
	if len(unread) == 0 {
		return
	}
	var all, there, here int64
	var paths []string
	for _, file := range unread {
		all, there, here = all+file.Size, there+file.Unread, here+dst.Files[file.Path].Unread
		paths = append(paths, file.Path)
	}
	f.Refuse("files", "ask again: reading goes on where it stopped", "not compared to the end yet: %s; of %d MiB, %d are to be read on %s and %d here",
		check.Some(paths), all/check.Mebibyte, there/check.Mebibyte, inv.Host, here/check.Mebibyte)
	f.List[len(f.List)-1].Grade = workerapi.Unfinished
}

// comparison is the result of comparing a file on two hosts. The zero value means that the target's file is usable.
type comparison struct {
	differs    string // how the files differ
	uncompared string // why the content could not be compared
	unread     bool   // hashing is unfinished on one host or both
}

// compare compares want, a file of the tree, with have, the target's file at the same path. here is false if the target
// has none.
func compare(inv workerapi.Inventory, want, have workerapi.File, here bool) comparison {
	kind := func(mode uint32) uint32 { return mode & unix.S_IFMT }
	volume, _ := check.VolumeOf(inv.Spec, want.Path)
	switch {
	case !here:
		return comparison{differs: "is not here"}
	case check.SameFile(want.Origin, have.Origin, volume.Shared):
		return comparison{}
	case kind(want.Mode) != kind(have.Mode):
		return comparison{differs: "is another kind of file here"}
	case kind(want.Mode) != unix.S_IFREG:
		return comparison{}
	case have.Mode == unix.S_IFREG && have.Size == 0 && want.Size > 0:
		return comparison{differs: "is an empty file here, as drover makes one for a program that has come with another service"}
	case want.Mode != have.Mode:
		return comparison{differs: fmt.Sprintf("has mode %04o here, %04o on the source", have.Mode&0o7777, want.Mode&0o7777)}
	case want.BuildID != have.BuildID && want.BuildID != "":
		return comparison{differs: fmt.Sprintf("differs: build-id %s here, %s on the source", short(have.BuildID), short(want.BuildID))}
	case want.Size != have.Size:
		return comparison{differs: fmt.Sprintf("has %d bytes here, %d on the source", have.Size, want.Size)}
	case want.Size == 0 || want.BuildID != "" && !want.Append:
		return comparison{} // a write to an empty file changes its size, and the restore would find that
	case want.Append && !want.Grows && volume.Shared && check.IsDistributed(want.Origin) && check.IsDistributed(have.Origin):
		return comparison{} // inode numbers do not tell, and the operator has marked the volume as the same on both hosts
	case want.Append && !want.Grows:
		return comparison{differs: "is written by the service, which would go on with this host's own file"}
	}
	return compareContent(inv, want, have)
}

func compareContent(inv workerapi.Inventory, want, have workerapi.File) comparison {
	switch {
	case want.Unread > 0 || have.Unread > 0:
		return comparison{unread: true}
	case want.Digest == "":
		return comparison{uncompared: "it could not be read, or changed meanwhile, on " + inv.Host}
	case have.Digest == "":
		return comparison{uncompared: "it could not be read, or changed meanwhile, here"}
	case want.Digest != have.Digest:
		return comparison{differs: "has the same size here, but other content"}
	}
	return comparison{}
}

// isPrepared reports whether drover prepare is likely to bring a missing file. It brings no data.
func isPrepared(f workerapi.File) bool {
	isApplication := mounts.Below("/opt", f.Path) || mounts.Below("/usr", f.Path)
	return !f.Append && !lostInBoot(f.Path) && (f.Mode&unix.S_IFMT == unix.S_IFREG || isApplication)
}

// fixFile returns the advice for a file that is missing or differs on the target.
func (dst *filesTarget) fixFile(inv workerapi.Inventory, want workerapi.File) string {
	switch pkg := dst.Packages[want.Path]; {
	case path.Dir(want.Path) == "/run/systemd/sessions":
		return "it stands for a login, which systemd-logind ties to " + inv.Host + ": let those users log out, or move it with --mode cold; " +
			"logins move live only without pam_systemd, which `pam-auth-update --disable systemd` switches off"
	case want.Append:
		return "it is open for writing: " + carryWritten(inv, want.Path)
	case want.Mode&unix.S_IFMT == unix.S_IFDIR && pkg == "" && !volumes.IsSystem(want.Path):
		return "copy it from " + inv.Host + "; or, for it to move along, " + inv.Spec.AgainWith([]string{want.Path})
	case pkg != "":
		return "install the same version of package " + pkg + " on both hosts"
	}
	return "copy it from " + inv.Host
}

// carryWritten says how a file that the tree writes can move with it.
func carryWritten(inv workerapi.Inventory, file string) string {
	spec, dir := inv.Spec, path.Dir(file)
	spec.Name = inv.Workload
	for _, own := range []string{"run", "tmp"} {
		if spec.SeesMounts() && mounts.Below("/"+own, dir) {
			return fmt.Sprintf("%s, and /%s moves with it", spec.UpdateWith("--"+own+" own"), own)
		}
	}
	if !volumes.IsSystem(dir) && volumes.MayReplace(dir) == nil {
		return "put its directory on a volume, which moves with the service: " + spec.AgainWith([]string{dir})
	}
	if !volumes.IsHosts(file) && volumes.MayReplace(file) == nil {
		return "if no other program uses it, put the file on a volume of its own: " + spec.AgainWith([]string{volumes.Head(file)})
	}
	own := volumes.OwnDir(dir, spec.Name)
	return fmt.Sprintf("%s belongs to the host and cannot move. Have the program keep the file in a directory of its own, such as %s, and put that on a volume: %s",
		dir, own, spec.AgainWith([]string{own}))
}

func short(id string) string {
	if id == "" {
		return "none"
	}
	return id[:min(len(id), 12)]
}
