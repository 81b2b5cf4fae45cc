package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// checkSourceVolumes says what would go wrong with the files of the workload's volumes when they leave this host.
func checkSourceVolumes(f *check.Findings, all []volumeFacts, here []workload.Status) {
	for _, v := range all {
		checkReach(f, v)
		checkOverlaps(f, v, false)
		checkWriters(f, v, here)
	}
}

// checkWriters refuses a volume that other processes write to, unless they are another workload's that moves too. That
// workload may not list the directory yet: a container's named volumes are found at its first move.
func checkWriters(f *check.Findings, v volumeFacts, here []workload.Status) {
	writers := map[string][]check.Owner{} // by workload, or by ""
	for _, u := range v.users {
		if u.writes {
			name := workloadOf(u.Pid, here)
			writers[name] = append(writers[name], u.Owner)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(writers)) {
		fix := "stop it before the move, or run it as part of the service"
		if name != "" {
			fix = "move it together with " + name + ", by --with"
		}
		f.Undecided("volumes", "writer:"+v.dir, fix,
			"volume %s is also written by %s, which stays here: the first file is %s", v.dir, check.Who(writers[name]), writers[name][0].What)
		f.List[len(f.List)-1].With = name
	}
}

// workloadOf returns the name of the movable workload that has a process, or "".
func workloadOf(pid int, here []workload.Status) string {
	for _, w := range here {
		if mayMove(w) && slices.Contains(proc.InCgroup(w.Cgroup), pid) {
			return w.Name
		}
	}
	return ""
}

// checkTargetVolumes says what the workload's volumes would meet in their directories on this host.
func checkTargetVolumes(f *check.Findings, inv workerapi.Inventory, all []volumeFacts) {
	var occupied []string
	for _, v := range all {
		switch isFile := slices.Contains(inv.SingleFiles, v.dir); {
		case v.notDir && !isFile:
			f.Refuse("volumes", "move it away", "%s is not a directory here", v.dir)
			continue
		case v.isDir && isFile:
			f.Refuse("volumes", "move it away", "%s is a directory here, and a file on %s", v.dir, inv.Host)
			continue
		}
		if there, ok := inv.Carried[v.dir]; ok && check.SameFile(&there, v.origin, false) {
			f.Refuse("volumes", "start the service with this volume marked :shared: then nothing is carried",
				"%s is the very same directory on both hosts, from %s: it cannot be carried into itself", v.dir, there.Source)
			continue
		}
		checkReach(f, v)
		checkOverlaps(f, v, true)
		checkOwnMounts(f, v)
		if len(v.users) > 0 {
			f.Refuse("volumes", "stop it, or choose another target", "the directory of volume %s is in use here by %s: %s",
				v.dir, check.Who(ownersOf(v.users)), v.users[0].What)
		}
		if v.content.entries > 0 {
			occupied = append(occupied, fmt.Sprintf("%s holds %s here", v.dir, v.content))
		}
	}
	if len(occupied) > 0 {
		f.OK("volumes", "%s: they are set aside while the service is here, and come back when it leaves", strings.Join(occupied, "; "))
	}
}

// checkReach refuses a volume that is a system directory, or lies behind a symbolic link that users other than root may
// change.
func checkReach(f *check.Findings, v volumeFacts) {
	if v.forbidden != nil {
		f.Refuse("volumes", errs.NextOf(v.forbidden), "volume %s: %s", v.dir, v.forbidden)
	}
}

// checkOverlaps refuses a volume whose directory overlaps another workload's volume, or has a foreign mount below it.
func checkOverlaps(f *check.Findings, v volumeFacts, isTarget bool) {
	for _, other := range v.others {
		f.Refuse("volumes", "give each service a directory of its own, or mark the volume :shared if every host sees the same files; remove a service that has ended",
			"the directory of volume %s also has a volume of service %s", v.dir, withStates(other))
		if isTarget { // it may be an old copy of another member, which the recovery of their set replaces too
			f.List[len(f.List)-1].With = other.Name
		}
	}
	if len(v.mounts) > 0 {
		f.Refuse("volumes", "mount it elsewhere, or unmount it",
			"below volume %s another file system is mounted, which the service does not see: %s", v.dir, check.Some(v.mounts))
	}
}

// checkOwnMounts refuses a target where one volume's directory is a mount point inside another's. The move could not
// rename the outer directory's content out of the way.
func checkOwnMounts(f *check.Findings, v volumeFacts) {
	if len(v.own) > 0 {
		f.Refuse("volumes", "mount it elsewhere, beside the other volume", "volume %s cannot be set aside, because another one is mounted in it here: %s", v.dir, check.Some(v.own))
	}
}

func ownersOf(uses []use) (all []check.Owner) {
	for _, u := range uses {
		all = append(all, u.Owner)
	}
	return all
}

// String returns text like "12 files and directories, 3 MiB", prefixed with "more than" if counting was cut short.
func (e extent) String() string {
	text := strconv.Itoa(e.entries) + " files and directories, "
	if e.entries == 1 {
		text = "1 file or directory, "
	}
	if e.bytes < check.Mebibyte {
		text += strconv.FormatInt(e.bytes, 10) + " bytes"
	} else {
		text += fmt.Sprintf("%d MiB", e.bytes/check.Mebibyte)
	}
	if e.more {
		return "more than " + text
	}
	return text
}
