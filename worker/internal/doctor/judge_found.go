package doctor

import (
	"cmp"
	"slices"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/discover"
	"drover/worker/internal/host/mounts"
)

// judgeKept names the directories that have come to this host with the tree. They are removed when it leaves, so nobody
// else may write there. users are the other processes in each.
func judgeKept(f *findings, kept []string, users [][]use) {
	for i, dir := range kept {
		if writers := slices.DeleteFunc(users[i], func(u use) bool { return !u.writes }); len(writers) > 0 {
			f.no("volumes", "stop it before the move", "%s leaves with the workload, and is also used by %s", dir, who(ownersOf(writers)))
		} else {
			f.ok("volumes", "%s moves along: it came here with the workload", dir)
		}
	}
}

// judgeFound reports which directories move along, or why none does. A doubt refuses the move if it would separate the
// tree from its files. Otherwise only the named volumes move, provided that the target has the tree's open files.
func judgeFound(f *findings, inv workerapi.Inventory, r discover.Result) {
	for _, d := range r.Taken {
		f.ok("volumes", "%s moves along (%d MiB): %s", d.Path, inv.Weights[d.Path]/mebibyte, d.Why)
	}
	for _, d := range r.Left {
		f.warn("volumes", "see that the target has what the workload needs of it, or "+inv.Spec.AgainWith([]string{d.Path}),
			"%s stays here: %s", d.Path, d.Why)
	}
	say := f.warn
	if r.Splits {
		say = f.no
	}
	for _, d := range r.Doubts {
		say("volumes", nameVolumes(inv.Spec, discover.Paths(r.Doubts)), "drover is not sure of %s, and so takes no directory by itself: %s", d.Path, d.Why)
	}
}

// nameVolumes tells how directories become volumes of a workload.
func nameVolumes(s workload.Spec, dirs []string) string {
	const onlyNamed = "; with --no-find-volumes it takes only the volumes that you name"
	if i := slices.IndexFunc(dirs, discover.IsSystem); i >= 0 {
		return dirs[i] + " belongs to the host and cannot move: have the program keep its files in a directory of its own, such as " +
			discover.OwnDir(dirs[i], s.Name) + onlyNamed
	}
	return "if all of that is the workload's, end what else uses it, or " + s.AgainWith(dirs) + onlyNamed
}

// judgeFoundHere refuses a target on which a volume that was found cannot take its directory's place.
func judgeFoundHere(f *findings, inv workerapi.Inventory, all []foundFacts) {
	for _, v := range all {
		quiet := slices.DeleteFunc(v.users, func(u use) bool { return u.what != v.dir }) // judgeTargetVolumes names the others
		switch {
		case len(quiet) > 0:
			f.no("volumes", "stop it, or choose another target", "%s comes with the workload, and is used here by %s", v.dir, who(ownersOf(quiet)))
		case v.remote:
			f.no("volumes", "choose another target, or "+inv.Spec.AgainWith([]string{v.dir}),
				"%s comes with the workload, and is on a file system here that other hosts may use", v.dir)
		case inv.Spec.Traits().Sandboxed && !mounts.Below(v.mount, cmp.Or(mountOf(inv, v.dir), "/")):
			// The tree is rebuilt with the source's mounts, and would open the files beneath this one.
			f.no("volumes", inv.Spec.AgainWith([]string{v.dir}), "%s comes with the workload, and %s is a file system of its own here, but not on %s",
				v.dir, v.mount, inv.Host)
		}
	}
}
