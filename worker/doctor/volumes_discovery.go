package doctor

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/supervisor"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// discoversVolumes reports whether volume discovery applies to a workload.
func discoversVolumes(s workload.Spec) bool {
	return s.FindVolumes && (!s.Traits().Sandboxed || s.SeesMounts())
}

// findForMove discovers the directories that should move with a tree. If the tree could not move without a directory in
// which another workload has a volume, it takes that too. The two then move only together.
func findForMove(ctx context.Context, tree *check.Tree, w workload.Status, here []workload.Status, changed []string) (volumes.Discovery, error) {
	alone, err := findVolumes(ctx, tree, w, here, changed, tolerance{})
	if err != nil || len(alone.Blocked) == 0 {
		return alone, err
	}
	if found, err := findVolumes(ctx, tree, w, here, changed, tolerance{members: true}); err != nil || len(found.Blocked) == 0 {
		return found, err
	}
	return alone, nil
}

// recordFound adds a workload's discovered directories to the inventory and reports on them: those that an earlier move
// has brought to this host, and those in found, the result of findForMove.
func recordFound(ctx context.Context, tree *check.Tree, w workload.Status, here []workload.Status, found volumes.Discovery) error {
	kept := w.Spec.Found()
	var all []workerapi.FoundVolume
	for _, dir := range kept {
		all = append(all, workerapi.FoundVolume{Dir: dir})
	}
	for _, d := range found.Taken {
		all = append(all, workerapi.FoundVolume{Dir: d.Path, New: true})
	}
	users, err := foreignUsers(ctx, kept, foreignTo(tree, w))
	if err != nil {
		return err
	}
	host, err := mounts.Own()
	if err != nil {
		return err
	}
	for i, dir := range kept {
		_, users[i] = withoutSharers(sharersOf(w.Name, dir, here, host, users[i]), here, users[i])
	}
	f := &tree.Findings
	checkKept(f, kept, users)
	checkFound(f, tree.Inv, found)
	tree.Inv.Found = all
	return nil
}

// findVolumesToCopy returns the discovered directories to include in a checkpoint or restore point: those in the spec, then
// new ones. It fails with errs.Refused if the tree needs files that cannot be included.
func findVolumesToCopy(ctx context.Context, tree *check.Tree, w workload.Status, here []workload.Status, changed []string) ([]string, error) {
	found, err := findVolumes(ctx, tree, w, here, changed, tolerance{readers: true})
	if err == nil && len(found.Blocked) > 0 { // as in findForMove
		found, err = findVolumes(ctx, tree, w, here, changed, tolerance{readers: true, members: true})
	}
	if err != nil {
		return nil, errs.Wrap(err, "look for the directories of service %s", w.Name)
	}
	if len(found.Blocked) > 0 {
		d := found.Blocked[0]
		return nil, errs.New(errs.Refused, "%s cannot go with it: %s", d.Path, d.Why).
			WithNext("%s", nameVolumes(w.Spec, volumes.DiscoveredPaths(found.Blocked)))
	}
	return slices.Concat(w.Spec.Found(), volumes.DiscoveredPaths(found.Taken)), nil
}

// tolerance says which other users do not keep a directory from becoming a volume.
type tolerance struct {
	readers bool // processes that do not write there
	members bool // workloads that could move together with this one, as a set
}

// findVolumes searches for the directories that belong to the tree.
func findVolumes(
	ctx context.Context, tree *check.Tree, w workload.Status, here []workload.Status, changed []string, allow tolerance,
) (volumes.Discovery, error) {
	host, err := mounts.Own()
	if err != nil {
		return volumes.Discovery{}, err
	}
	t := volumeHoldings(tree)
	t.Changed = changed
	if w.Spec.Traits().Restarts {
		watch, err := supervisor.Of(ctx, w.Pid)
		if err != nil && errs.KindOf(err) != errs.Refused {
			return volumes.Discovery{}, err
		}
		t.Names, t.UnitDirs = append(t.Names, strings.TrimSuffix(watch.Service.Name, ".service")), resolved(watch.Dirs)
		t.PidFile = mounts.Resolve(watch.PidFile) // older units have it in /var/run
	}
	if !tree.Inv.OwnPidNS {
		t.Pids = tree.Pids()
	}
	return volumes.Discover(ctx, t, volumes.SearchedHost{
		Wrote: wrote,
		Local: func(dir string) bool {
			m, ok := host.At(dir)
			return seesOurs(w.Pid, dir) && ok && !slices.Contains(check.Distributed, m.FSType)
		},
		Obstacles: func(ctx context.Context, dirs []string) ([]string, error) {
			return obstacles(ctx, dirs, foreignTo(tree, w), w, here, host, allow)
		},
	})
}

// volumeHoldings lists the clues from which discovery works: the files that the tree writes outside its volumes, and its
// sockets, program names, arguments and working directories.
func volumeHoldings(tree *check.Tree) volumes.SearchedTree {
	t := volumes.SearchedTree{Names: []string{tree.Spec.Name}, Kept: tree.Spec.Found(), Sockets: resolved(tree.Inv.Sockets)}
	for _, v := range tree.Spec.Volumes {
		t.Volumes = append(t.Volumes, v.Inside)
		if v.Host != v.Inside {
			t.Volumes = append(t.Volumes, v.Host)
		}
	}
	for _, f := range tree.Inv.Files {
		if f.Append && f.Mode&unix.S_IFMT == unix.S_IFREG {
			t.Writes = append(t.Writes, f.Path)
			if f.Size > 0 {
				t.Filled = append(t.Filled, f.Path)
			}
		}
	}
	words := slices.Clone(tree.Spec.Command) // a program may have overwritten its own
	for _, p := range tree.Procs {
		if p.TTY != 0 || p.InnerPid == 0 { // an interactive process's directory means nothing; or it has exited
			continue
		}
		t.Programs, t.Users = append(t.Programs, p.Comm), append(t.Users, p.UID)
		if cwd, err := os.Readlink(proc.Path(p.Pid, "cwd")); err == nil {
			t.Cwds = append(t.Cwds, cwd)
		}
		line, _ := proc.Head(p.Pid, "cmdline")
		words = append(words, strings.Split(string(line), "\x00")...)
	}
	for i, word := range words {
		if _, value, ok := strings.Cut(word, "="); ok && !filepath.IsAbs(word) {
			words[i] = value
		}
	}
	t.Args, t.Cwds = resolved(words), resolved(t.Cwds)
	return t
}

// resolved returns the absolute paths among words that lead somewhere, without symbolic links, sorted and each once.
func resolved(words []string) (paths []string) {
	for _, word := range slices.Compact(slices.Sorted(slices.Values(words))) {
		if !filepath.IsAbs(word) {
			continue
		}
		if path, err := filepath.EvalSymlinks(word); err == nil {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// foreignTo returns a predicate for the processes that would go on here after the tree has left.
func foreignTo(tree *check.Tree, w workload.Status) func(pid int) bool {
	outside := check.Outside(w)
	return func(pid int) bool { return outside(pid) && !tree.InJob(pid) }
}

// obstacles says for each directory why it cannot leave this host with w; "" if it can.
func obstacles(
	ctx context.Context, dirs []string, foreign func(pid int) bool, w workload.Status, here []workload.Status, host mounts.Table, allow tolerance,
) ([]string, error) {
	users, err := foreignUsers(ctx, dirs, foreign)
	if err != nil {
		return nil, err
	}
	why := make([]string, len(dirs))
	for i, dir := range dirs {
		users[i] = slices.DeleteFunc(users[i], func(u use) bool { return allow.readers && !u.writes })
		rest := here
		if allow.members {
			rest, users[i] = withoutSharers(sharersOf(w.Name, dir, here, host, users[i]), here, users[i])
		}
		switch others, below := neighbours(w.Name, dir, rest, host), host.Under(dir); {
		case len(users[i]) > 0:
			why[i] = "it is also used by " + check.Who(ownersOf(users[i]))
		case len(others) > 0:
			why[i] = "it has a volume of service " + withStates(others...)
		case len(below) > 0:
			why[i] = below[0].Mountpoint + " is mounted in it"
		}
	}
	return why, nil
}

// checkKept names the directories that have come to this host with the tree. They are removed when it leaves, so nobody
// else may write there. users are the other processes in each.
func checkKept(f *check.Findings, kept []string, users [][]use) {
	for i, dir := range kept {
		if writers := slices.DeleteFunc(users[i], func(u use) bool { return !u.writes }); len(writers) > 0 {
			f.Refuse("volumes", "stop it before the move", "%s leaves with the service, and is also used by %s", dir, check.Who(ownersOf(writers)))
		} else {
			f.OK("volumes", "%s moves along: it came here with the service", dir)
		}
	}
}

// checkFound reports which directories move along, and refuses those that would have to and cannot.
func checkFound(f *check.Findings, inv workerapi.Inventory, r volumes.Discovery) {
	for _, d := range r.Taken {
		f.OK("volumes", "%s moves along (%d MiB): %s", d.Path, inv.Weights[d.Path]/check.Mebibyte, d.Why)
	}
	for _, d := range r.Blocked {
		f.Refuse("volumes", nameVolumes(inv.Spec, volumes.DiscoveredPaths(r.Blocked)), "%s cannot go with it: %s", d.Path, d.Why)
	}
}

// nameVolumes tells how directories become volumes of a workload.
func nameVolumes(s workload.Spec, dirs []string) string {
	return "end or adopt what else uses it; if all of it is the service's, " + s.AgainWith(dirs) + "; append :shared to a volume that all hosts see"
}

// checkFoundHere refuses a target on which a discovered volume cannot replace the existing directory.
func checkFoundHere(f *check.Findings, inv workerapi.Inventory, all []foundFacts) {
	for _, v := range all {
		quiet := slices.DeleteFunc(v.users, func(u use) bool { return u.What != v.dir }) // checkTargetVolumes names the others
		switch {
		case len(quiet) > 0:
			f.Refuse("volumes", "stop it, or choose another target", "%s comes with the service, and is used here by %s", v.dir, check.Who(ownersOf(quiet)))
		case v.remote:
			f.Refuse("volumes", "choose another target, or "+inv.Spec.AgainWith([]string{v.dir}),
				"%s comes with the service, and is on a file system here that other hosts may use", v.dir)
		case inv.Spec.Traits().Sandboxed && !mounts.Below(v.mount, cmp.Or(check.MountOf(inv, v.dir), "/")):
			// The tree is rebuilt with the source's mounts, and would open the files beneath this one.
			f.Refuse("volumes", inv.Spec.AgainWith([]string{v.dir}), "%s comes with the service, and %s is a file system of its own here, but not on %s",
				v.dir, v.mount, inv.Host)
		}
	}
}
