package doctor

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/driver/drivers"
	"drover/worker/internal/files/discover"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/supervisor"
)

// lookAndFind inspects a workload's tree together with its discovered volumes. here lists this host's workloads.
func lookAndFind(ctx context.Context, w workload.Status, here []workload.Status, facts workerapi.HostFacts) (*inspection, error) {
	if report, err := drivers.For(w.Spec).Inspector.Examine(ctx, w); err != nil {
		return nil, err
	} else if report != nil {
		return lookAtContainer(ctx, w, report, facts)
	}
	t := engine.Tree{Pid: w.Pid, Cgroup: w.Cgroup}
	l, err := lookAt(ctx, t, w.Spec, w.Epoch, facts)
	if err != nil || !searches(w.Spec) {
		return l, err
	}
	var found discover.Result
	kept := w.Spec.Found()
	if w.State != workload.Migrating && w.State != workload.HeldState { // a migration's volumes are settled
		if found, err = l.findForMove(ctx, w, here); err != nil {
			return nil, errs.Wrap(err, "look for the directories of workload %s", w.Name)
		}
	}
	var all []workerapi.FoundVolume
	for _, dir := range kept {
		all = append(all, workerapi.FoundVolume{Dir: dir})
	}
	for _, d := range found.Taken {
		all = append(all, workerapi.FoundVolume{Dir: d.Path, New: true})
	}
	if len(found.Taken) > 0 {
		if l, err = lookAt(ctx, t, w.Spec.WithFound(slices.Concat(kept, discover.Paths(found.Taken))), w.Epoch, facts); err != nil {
			return nil, err
		}
	}
	users, err := strangersIn(ctx, kept, outside(w))
	if err != nil {
		return nil, err
	}
	host, err := mounts.Own()
	if err != nil {
		return nil, err
	}
	for i, dir := range kept {
		_, users[i] = besides(sharersOf(w.Name, dir, here, host), here, users[i])
	}
	f := &findings{host: l.inv.Host, list: l.inv.Findings}
	judgeKept(f, kept, users)
	judgeFound(f, l.inv, found)
	l.inv.Found, l.inv.Findings = all, f.list
	return l, nil
}

// searches reports whether volume discovery applies to a workload.
func searches(s workload.Spec) bool {
	return s.FindVolumes && (!s.Traits().Sandboxed || s.SeesMounts())
}

// findForMove is findVolumes. If the tree could not move without a directory in which another workload has a volume, it
// takes that too. The two then move only together.
func (l *inspection) findForMove(ctx context.Context, w workload.Status, here []workload.Status) (discover.Result, error) {
	none := func(use) bool { return false }
	alone, err := l.findVolumes(ctx, w, here, none)
	if err != nil || !alone.Splits {
		return alone, err
	}
	l.together = true
	defer func() { l.together = false }()
	if found, err := l.findVolumes(ctx, w, here, none); err != nil || !found.Splits {
		return found, err
	}
	return alone, nil
}

// findVolumes searches for the directories that belong to the tree. harmless picks the uses by others that do not
// count.
func (l *inspection) findVolumes(
	ctx context.Context, w workload.Status, here []workload.Status, harmless func(use) bool,
) (discover.Result, error) {
	host, err := mounts.Own()
	if err != nil {
		return discover.Result{}, err
	}
	t := l.holdings()
	if w.Spec.Traits().Restarts {
		watch, err := supervisor.Of(ctx, w.Pid)
		if err != nil && errs.KindOf(err) != errs.Refused {
			return discover.Result{}, err
		}
		t.Names, t.UnitDirs = append(t.Names, strings.TrimSuffix(watch.Service.Name, ".service")), resolved(watch.Dirs)
		t.PidFile = mounts.Resolve(watch.PidFile) // older units have it in /var/run
	}
	if !l.inv.OwnPidNS {
		t.Pids = l.pids()
	}
	return discover.Find(ctx, t, discover.Host{
		Wrote: wrote,
		Local: func(dir string) bool {
			m, ok := host.At(dir)
			return seesOurs(w.Pid, dir) && ok && !slices.Contains(distributed, m.FSType)
		},
		Obstacles: func(ctx context.Context, dirs []string) ([]string, error) {
			return l.obstacles(ctx, dirs, w, here, host, harmless)
		},
	})
}

// holdings lists what the tree has outside its volumes.
func (l *inspection) holdings() discover.Tree {
	t := discover.Tree{Names: []string{l.spec.Name}, Kept: l.spec.Found(), Sockets: resolved(l.inv.Sockets)}
	for _, v := range l.spec.Volumes {
		t.Volumes = append(t.Volumes, v.Inside)
		if v.Host != v.Inside {
			t.Volumes = append(t.Volumes, v.Host)
		}
	}
	for _, f := range l.inv.Files {
		if f.Append && f.Mode&unix.S_IFMT == unix.S_IFREG {
			t.Writes = append(t.Writes, f.Path)
			if f.Size > 0 {
				t.Filled = append(t.Filled, f.Path)
			}
		}
	}
	words := slices.Clone(l.spec.Command) // a program may have overwritten its own
	for _, p := range l.procs {
		if p.tty != 0 || p.inside == 0 { // an interactive process's directory means nothing; or it has exited
			continue
		}
		t.Programs, t.Users = append(t.Programs, p.comm), append(t.Users, p.uid)
		if cwd, err := os.Readlink(proc.Path(p.pid, "cwd")); err == nil {
			t.Cwds = append(t.Cwds, cwd)
		}
		line, _ := proc.Head(p.pid, "cmdline")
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

// obstacles says for each directory why it cannot leave this host with w; "" if it can.
func (l *inspection) obstacles(
	ctx context.Context, dirs []string, w workload.Status, here []workload.Status, host mounts.Table, harmless func(use) bool,
) ([]string, error) {
	users, err := strangersIn(ctx, dirs, outside(w))
	if err != nil {
		return nil, err
	}
	why := make([]string, len(dirs))
	for i, dir := range dirs {
		users[i] = slices.DeleteFunc(users[i], harmless)
		rest := here
		if l.together {
			rest, users[i] = besides(sharersOf(w.Name, dir, here, host), here, users[i])
		}
		switch others, below := neighbours(w.Name, dir, rest, host), host.Under(dir); {
		case len(users[i]) > 0:
			why[i] = "it is also used by " + who(ownersOf(users[i]))
		case len(others) > 0:
			why[i] = "it has a volume of workload " + some(others)
		case len(below) > 0:
			why[i] = below[0].Mountpoint + " is mounted in it"
		}
	}
	return why, nil
}

// foundFacts is what a target has at the directory of a volume that was found.
type foundFacts struct {
	dir    string
	users  []use
	mount  string // that the directory is in, or would be
	remote bool   // other hosts may have that mount too
}

// lookAtFound looks at the directories that volumes which were found would take.
func (p *place) lookAtFound(ctx context.Context, inv workerapi.Inventory) error {
	dirs := inv.Spec.Found()
	if len(dirs) == 0 {
		return nil
	}
	host, err := mounts.Own()
	if err != nil {
		return err
	}
	users, err := strangersIn(ctx, dirs, outside(workload.Status{}))
	if err != nil {
		return err
	}
	for i, dir := range dirs {
		s := foundFacts{dir: dir, users: users[i], mount: "/"}
		if m, ok := host.At(mounts.Resolve(dir)); ok {
			s.mount = m.Mountpoint
			s.remote = slices.Contains(distributed, m.FSType)
		}
		p.found = append(p.found, s)
	}
	return nil
}
