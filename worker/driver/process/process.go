// Package process is the driver of running trees that are adopted in their host's namespaces.
package process

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/driver/supervisor"
	"drover/worker/keeper"
	"drover/worker/network"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/settings"
)

// Driver returns the driver of the trees that are adopted by their pid or their cgroup.
func Driver() driver.Driver {
	return driver.Driver{
		Name:      "process",
		Drives:    func(s workload.Spec) bool { return s.Find.Pid != 0 || s.Find.Cgroup != "" },
		Lifecycle: lifecycle{},
		Inspector: inspector{},
		Guard:     driver.PlainGuard{},
		Source:    driver.PlainSource{},
		Target:    target{},
		Storer:    storer{},
	}
}

type (
	lifecycle struct{ driver.PlainLifecycle }
	inspector struct{ driver.PlainInspector }
	target    struct{ driver.PlainTarget }
	storer    struct{ driver.PlainStorer }
)

// Attach implements driver.Lifecycle.
func (lifecycle) Attach(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error {
	return Adopt(ctx, h, r, u, r.Spec.Find)
}

// Again implements driver.Lifecycle. The tree stays in its unit's cgroup, unless the one before it has shared that with others.
func (lifecycle) Again(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo) error {
	now, err := r.Service.Now(ctx)
	if err != nil {
		return err
	}
	ps, err := resources.ReadProcesses()
	if err != nil {
		return err
	}
	group, root := filepath.Join(h.Mount, now.Cgroup), now.Main
	if root == 0 {
		if root, err = topmost(h, now.Cgroup, ps); err != nil {
			return err
		}
	}
	for ps[root].Parent > 1 && h.InCgroup(ps[root].Parent, group) {
		root = ps[root].Parent
	}
	if p, lives := ps[root]; !now.Up || !lives || p.Zombie() {
		return errs.New(errs.NotFound, "%s has no process", r.Service)
	}
	service := r.Service
	service.Boots = now.Boots
	defer func() { r.Service = service }()
	if resources.RenewVolumes(r); !r.Place.Foreign && r.Spec.Find.Unit == "" {
		return Adopt(ctx, h, r, u, workload.Find{Pid: root})
	}
	if err := MayAdopt(h, root, ps); err != nil {
		return err
	}
	r.Place.Cgroup, r.Place.Foreign = group, true
	return Watch(ctx, h, r, u, root)
}

// Locate implements driver.Lifecycle.
func (lifecycle) Locate(_ context.Context, h *resources.Host, s workload.Spec) (engine.Tree, error) {
	return Locate(h, s.Find)
}

// ErrSharedGroup is the error of Locate for a tree that it has found, but that has no cgroup to itself.
var ErrSharedGroup = errors.New("shares its cgroup with others")

// Locate returns the tree that f names by its pid or cgroup. It must have a cgroup to itself.
func Locate(h *resources.Host, f workload.Find) (t engine.Tree, err error) {
	ps, err := resources.ReadProcesses()
	if err != nil {
		return t, err
	}
	if t.Pid, err = findRoot(h, f, ps); err != nil {
		return t, err
	}
	if err := MayAdopt(h, t.Pid, ps); err != nil {
		return t, err
	}
	if t.Cgroup, err = ownGroup(h, ps.Tree(t.Pid)); err == nil && t.Cgroup == "" {
		err = errs.New(errs.Refused, "process %d %w, and gets its own only when it is adopted", t.Pid, ErrSharedGroup).
			WithNext("adopt it and ask the doctor; drover release SERVICE undoes that, and leaves it running")
	}
	return t, err
}

// Expect implements driver.Target.
func (d target) Expect(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) (err error) {
	if r.Place, err = h.Plan(r.Spec, true, r.Place); err != nil {
		return err
	}
	if err := expectPrograms(ctx, h, r, inv); err != nil {
		return err
	}
	return d.ExpectService(ctx, h, r, inv)
}

// Setup implements driver.Storer.
func (storer) Setup(ctx context.Context, _ *resources.Host, r records.Record) (s driver.Setup, err error) {
	s.UnitFiles, err = r.Service.OwnFiles(ctx)
	return s, err
}

// Install implements driver.Storer.
func (storer) Install(ctx context.Context, _ *resources.Host, r *records.Record, u *resources.Undo, from driver.Stored) error {
	written, err := supervisor.Systemd(from.Unit).InstallOwnFiles(ctx, from.UnitFiles)
	u.Add(func(ctx context.Context) error { return supervisor.RemoveOwnFiles(ctx, written) })
	if len(written) > 0 {
		r.Notes = append(r.Notes, "this host lacked files of "+from.Unit+", and has them now: "+strings.Join(written, ", "))
	}
	return err
}

// ExpectService implements driver.Target. A tree that was a service is restored into the service's cgroup, so that the service's
// limits cover all its memory. Meanwhile the manager does not know the tree and cannot start the service. Afterwards it
// takes the tree over. A unit that this host lacks is disarmed too: installing its package would start a second copy.
func (target) ExpectService(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) error {
	s := r.Service
	if named := supervisor.Systemd(cmp.Or(inv.Unit, s.Name, r.Spec.Find.Unit)); named != s.Service {
		s = records.Service{Service: named}
	}
	offer, err := s.Offer(ctx)
	switch {
	case err != nil:
		return err
	case offer.Runs:
		return errs.New(errs.Conflict, "%s runs on this host already: this would be a second copy", s).WithNext("stop it with `systemctl stop %s`", s.Name)
	case offer.Cgroup != "":
		r.Place.Cgroup = filepath.Join(h.Mount, offer.Cgroup)
	case s.Name == "" || !supervisor.Booted() || h.Drill, inv.Cold || r.Options.Seated: // the last two need the unit, and are refused
		return nil
	case inv.UnitOutline.Cgroup != "": // the unit comes with the start files
		if !s.MayRunIn(inv.UnitOutline.Cgroup) {
			return errs.New(errs.Invalid, "%.80q cannot be the cgroup of %s", inv.UnitOutline.Cgroup, s)
		}
		r.Place.Cgroup = filepath.Join(h.Mount, inv.UnitOutline.Cgroup)
	}
	blocked, _, err := s.Blocked(ctx)
	r.Service = records.Service{
		Service: s.Service, Disarmed: true, Arrives: true, New: !s.Disarmed && blocked.IsZero(), Pinned: inv.Protected, Boots: inv.Boots,
	}
	return err
}

// Adopt puts the running tree that f names by its pid or cgroup under a keeper. Unless the tree has a cgroup to itself,
// its processes are moved into one of drover's.
func Adopt(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo, f workload.Find) error {
	ps, err := resources.ReadProcesses()
	if err != nil {
		return err
	}
	root, err := findRoot(h, f, ps)
	if err != nil {
		return err
	}
	if err := MayAdopt(h, root, ps); err != nil {
		return err
	}
	watch, err := supervisor.Of(ctx, root)
	if err != nil {
		return err
	}
	r.Service = records.Service{Service: watch.Service, Boots: watch.Boots}
	dirs, err := resources.OwnVolumes(r.Spec, r.Place)
	if err != nil {
		return err
	}
	tree := ps.Tree(root)
	own, err := ownGroup(h, tree)
	if err != nil {
		return err
	}
	r.Place = records.Place{Cgroup: own, Foreign: own != "", Volumes: dirs}
	if own == "" {
		r.Place.Cgroup = string(cgroup.For(h.Mount, r.Spec.Name))
		if err := resources.MayUse(r.Place); err != nil {
			return err
		}
		back, err := cgroup.Of(strconv.Itoa(root))
		if err != nil {
			return err
		}
		r.Notes = limitsLeft(cgroup.Group(filepath.Join(h.Mount, back)))
		group := cgroup.Group(r.Place.Cgroup)
		u.Add(func(ctx context.Context) error { return group.Remove(ctx) })
		u.Add(func(context.Context) error { return group.MoveAll(cgroup.Group(filepath.Join(h.Mount, back))) })
		if err := gather(root, group); err != nil {
			return err
		}
	}
	return Watch(ctx, h, r, u, root)
}

// Watch attaches the workload's address, and starts a keeper for the running tree whose first process is root.
func Watch(ctx context.Context, h *resources.Host, r *records.Record, u *resources.Undo, root int) error {
	u.Add(func(ctx context.Context) error { return h.Keeper(r.Spec.Name).End(ctx) })
	if r.Last == nil { // else the host keeps it for the service
		if err := checkAddress(ctx, h, r.Spec); err != nil {
			return err
		}
		if had, _ := network.HasAddress(h.Address(r.Spec).Addr()); !had || r.Spec.Network != "" { // else clients may be using it
			u.Add(func(ctx context.Context) error { return h.Disconnect(ctx, r.Spec) })
		}
	}
	if err := h.Address(r.Spec).Attach(ctx, false); err != nil {
		return err
	}
	k, err := h.Spawn(ctx, r.Spec, r.Place)
	if err != nil {
		return err
	}
	birth, _, err := keeper.Birth(root)
	if err != nil {
		return err
	}
	if err := k.Watch(ctx, root, birth); err != nil {
		return err
	}
	r.Runs(root, birth, false)
	return nil
}

// checkAddress refuses an address in the hosts' subnet at which another machine answers.
func checkAddress(ctx context.Context, h *resources.Host, s workload.Spec) error {
	if s.Address == "" || s.Network != "" {
		return nil
	}
	if who, err := h.Address(s).Holder(ctx); err == nil && who != "" && who != workload.ThisHost {
		return workload.AddressTaken(s, who)
	}
	return nil
}

// findRoot returns the pid of the root that f selects.
func findRoot(h *resources.Host, f workload.Find, ps resources.Processes) (int, error) {
	if f.Pid != 0 {
		p, ok := ps[f.Pid]
		if !ok || p.Zombie() {
			return 0, errs.New(errs.NotFound, "there is no living process %d on this host", f.Pid).WithNext("find it with `ps -ef`")
		}
		return f.Pid, nil
	}
	return topmost(h, f.Cgroup, ps)
}

// topmost returns the only process in a cgroup whose parent is outside it.
func topmost(h *resources.Host, path string, ps resources.Processes) (int, error) {
	group := cgroup.Group(filepath.Join(h.Mount, path))
	if !group.Exists() || filepath.Clean("/"+path) == "/" {
		return 0, errs.New(errs.NotFound, "there is no cgroup %s on this host", path).WithNext("give its path below %s", h.Mount)
	}
	pids, err := group.Pids()
	if err != nil {
		return 0, err
	}
	in := map[int]bool{}
	for _, pid := range pids {
		in[pid] = true
	}
	var tops []int
	for _, pid := range pids {
		if p, ok := ps[pid]; ok && !p.Zombie() && !in[p.Parent] {
			tops = append(tops, pid)
		}
	}
	switch len(tops) {
	case 0:
		return 0, errs.New(errs.NotFound, "cgroup %s has no process", path)
	case 1:
		return tops[0], nil
	}
	return 0, errs.New(errs.Refused, "cgroup %s holds %d separate programs, with the main processes %v", path, len(tops), tops).WithNext("adopt one of them with --pid")
}

// findAnother is the advice for a user who named a process that cannot be adopted.
const findAnother = "give the root of the service that is to move: `ps -ef --forest` shows it"

// MayAdopt refuses what must not or cannot be moved.
func MayAdopt(h *resources.Host, root int, ps resources.Processes) error {
	tree := ps.Tree(root)
	switch {
	case root == 1:
		return errs.New(errs.Refused, "process 1 is the host's init: a host does not move").WithNext(findAnother)
	case ps[root].Kernel:
		return errs.New(errs.Refused, "process %d (%s) is a kernel thread", root, ps[root].Comm).WithNext(findAnother)
	}
	self := os.Getpid()
	if slices.Contains(tree, self) {
		return errs.New(errs.Refused, "process %d has drover's own worker below it", root).WithNext(findAnother)
	}
	if own, err := isDrover(root); err != nil || own {
		return errors.Join(err, errs.New(errs.Refused, "process %d is drover's own", root).WithNext(findAnother))
	}
	for _, other := range h.Store.All() {
		if !other.Alive() || other.State == workload.Starting {
			continue
		}
		if slices.Contains(append(tree, ps.Ancestors(root)...), other.Pid) {
			return errs.New(errs.Conflict, "process %d belongs to service %s already", root, other.Spec.Name).WithNext("see `drover show %s`", other.Spec.Name)
		}
	}
	return nil
}

// isDrover reports whether a process runs drover's binary or lives in the keepers' cgroup.
func isDrover(pid int) (bool, error) {
	own, err1 := os.Stat("/proc/self/exe")
	its, err2 := os.Stat("/proc/" + strconv.Itoa(pid) + "/exe")
	if err1 == nil && err2 == nil && os.SameFile(own, its) {
		return true, nil
	}
	path, err := cgroup.Of(strconv.Itoa(pid))
	if err != nil {
		return false, err
	}
	return path == "/drover/"+keeper.Group, nil
}

// ownGroup returns the cgroup that contains exactly the tree, or "".
func ownGroup(h *resources.Host, tree []int) (string, error) {
	path, err := cgroup.Of(strconv.Itoa(tree[0]))
	if err != nil || path == "/" || strings.HasPrefix(path, "/..") {
		return "", err
	}
	group := cgroup.Group(filepath.Join(h.Mount, path))
	in, err := group.Pids()
	if err != nil {
		return "", err
	}
	mine := map[int]bool{}
	for _, pid := range tree {
		mine[pid] = true
	}
	for _, pid := range in {
		if !mine[pid] {
			return "", nil
		}
	}
	if len(in) != len(tree) {
		return "", nil
	}
	return string(group), nil
}

// gather moves a whole tree into group. It repeats until a scan finds no process outside; later children start inside.
func gather(root int, group cgroup.Group) error {
	if err := group.Make(); err != nil {
		return err
	}
	const maxScans = 100 // a tree that forks faster than it can be moved
	for range maxScans {
		ps, err := resources.ReadProcesses()
		if err != nil {
			return err
		}
		inside, err := group.Pids()
		if err != nil {
			return err
		}
		in := map[int]bool{}
		for _, pid := range inside {
			in[pid] = true
		}
		outside := 0
		for _, pid := range ps.Tree(root) {
			if in[pid] || ps[pid].Zombie() {
				continue
			}
			outside++
			if err := group.Move(pid); err != nil && !resources.GonePid(pid) {
				return err
			}
		}
		if outside == 0 {
			return nil
		}
	}
	return errs.New(errs.Refused, "the program of process %d forks faster than its processes can be moved into a cgroup", root)
}

// limitsLeft names the limits that an adopted tree loses when it leaves a cgroup which it has shared with others.
func limitsLeft(shared cgroup.Group) (notes []string) {
	for _, limits := range settings.Inherited(shared) {
		notes = append(notes, "it has a cgroup of its own now, and is no longer under "+limits)
	}
	return notes
}
