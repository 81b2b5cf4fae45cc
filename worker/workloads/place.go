package workloads

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/workload"
	workerapi "drover/worker/api"
	"drover/worker/cgroup"
	"drover/worker/container"
	"drover/worker/keeper"
	"drover/worker/tmpfs"
	"drover/worker/volumes"
)

// place lists a tree's host resources. It is saved before they are created: listing a missing resource is harmless, but
// an unlisted one would leak.
type place struct {
	Cgroup string `json:"cgroup,omitempty"` // absolute
	// Foreign says that the cgroup is an adopted tree's own, which drover did not make and does not remove.
	Foreign bool             `json:"foreign,omitempty"`
	Volumes []volumes.Volume `json:"volumes,omitempty"`
	// Made are directories that drover made in the host's file system, outermost first; they go with the tree if they
	// are empty.
	Made []string `json:"made,omitempty"`
	// Points are the volume mount points that drover created, as paths in the tree's root, outermost first.
	Points []string `json:"points,omitempty"`
	// Root is the tree's own copy of its root file system, "" if it has none.
	Root string `json:"root,omitempty"`
	// Wanted is what this host has asked the tree's source for, nil if nothing.
	Wanted *workerapi.Wanted `json:"wanted,omitempty"`
	// Covered are the paths in the tree's root that copies of its programs are mounted at. Stubs are the files and
	// directories that drover made for that, outermost first.
	Covered []string `json:"covered,omitempty"`
	Stubs   []string `json:"stubs,omitempty"`
	// Container is set if the tree is a container.
	Container *container.Container `json:"container,omitempty"`
	// Lock is the nftables table with which a dump locked a stopped tree's connections, or "".
	Lock string `json:"lock,omitempty"`
}

// endTime bounds the ending of keepers and cgroups.
const endTime = 20 * time.Second

// rootfs returns the directory that becomes the tree's root, or "" for a tree in the host's mount namespace.
func rootfs(s workload.Spec) string {
	switch {
	case s.Kind != workload.Run:
		return ""
	case s.Rootfs == "":
		return "/"
	}
	return s.Rootfs
}

// plan returns the place that a spec needs on this host. It changes nothing. incoming says that its files come with a
// migration; before is the place of the workload's last tree here.
func (h *Host) plan(s workload.Spec, incoming bool, before place) (place, error) {
	p := place{Cgroup: string(cgroup.For(h.mount, s.Name)), Root: before.Root}
	if root := rootfs(s); root != "" && p.Root == "" {
		if info, err := os.Stat(root); err != nil || !info.IsDir() {
			return p, errs.New(errs.NotFound, "root file system %s of workload %s is not a directory on this host", root, s.Name).
				WithNext("put it there, or choose another --rootfs")
		}
	}
	var err error
	p.Volumes, err = planVolumes(s, incoming, before)
	return p, err
}

// mayUse refuses a cgroup that already has processes. They could belong to another worker's workload of the same name,
// and a clean-up here would kill them.
func (p place) mayUse() error {
	if !cgroup.Group(p.Cgroup).Populated() {
		return nil
	}
	return errs.New(errs.Conflict, "cgroup %s has processes that are not of a workload of this worker", p.Cgroup).
		WithNext("see whose they are: cat %s/cgroup.procs; another worker on this machine may have a workload of that name", p.Cgroup)
}

// make creates what p lists: volumes, mount points, output files, address, cgroup and keeper. After an error the caller
// calls tearDown.
func (h *Host) make(ctx context.Context, s workload.Spec, p *place, fenced bool) (*keeper.Client, error) {
	if err := p.makeVolumes(s); err != nil {
		return nil, err
	}
	if err := h.prepareRoot(s, p); err != nil {
		return nil, err
	}
	if s.Kind == workload.Run {
		if err := h.makeOutput(s); err != nil {
			return nil, err
		}
	}
	if err := h.connect(ctx, s, fenced); err != nil {
		return nil, err
	}
	prepare := cgroup.Group(p.Cgroup).Make
	if p.Container != nil { // its runtime makes the cgroup
		prepare = p.Container.MakeStaging
	}
	if err := prepare(); err != nil {
		return nil, err
	}
	return h.spawn(ctx, s, *p)
}

// spawn returns a client for the workload's keeper, starting one if none is alive. A replacement watches the same tree.
func (h *Host) spawn(ctx context.Context, s workload.Spec, p place) (*keeper.Client, error) {
	e := h.entry(s.Name)
	e.spawning.Lock()
	defer e.spawning.Unlock()
	if p.Root != "" { // a worker may have died before it made the root, or after it removed it
		if err := os.MkdirAll(p.Root, 0o700); err != nil {
			return nil, err
		}
	}
	return keeper.Spawn(ctx, h.keeperDir(s.Name), keeper.Config{
		Workload: s.Name, Cgroup: p.Cgroup, Rootfs: rootfs(p.rooted(s)), Names: h.namesIn(s), CRIU: h.cfg.CRIU, Debug: h.cfg.Debug,
	}, h.cfg.Binary)
}

// makeOutput creates the stdout and stderr files. The command's user owns them, so that it can reopen /dev/stdout.
func (h *Host) makeOutput(s workload.Spec) error {
	dir := h.store.output(s.Name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return errs.New(errs.Failed, "make the output directory of workload %s: %w", s.Name, err)
	}
	uid, gid, err := keeper.IDs(s.User)
	if err != nil {
		return err
	}
	if s.User == "" { // keep the owner: an image may have chosen the user
		uid, gid = -1, -1
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return errs.New(errs.Failed, "open the output directory of workload %s: %w", s.Name, err)
	}
	defer root.Close()
	for _, name := range []string{"stdout", "stderr"} {
		f, err := openOutput(root, name, os.O_CREATE|os.O_WRONLY)
		if err != nil {
			return errs.New(errs.KindOf(err), "make the output files of workload %s: %w", s.Name, err).WithNext("look at it, and move it away")
		}
		err = f.Chown(uid, gid)
		f.Close()
		if err != nil {
			return err
		}
	}
	return os.Chown(dir, uid, gid)
}

// makeRoot creates the mount points that a workload's root lacks: /proc, /dev and an empty /etc/hosts.
func makeRoot(s workload.Spec) error {
	if s.Rootfs == "" {
		return nil
	}
	root, err := os.OpenRoot(s.Rootfs)
	if err != nil {
		return errs.New(errs.Failed, "open the root of workload %s: %w", s.Name, err)
	}
	defer root.Close()
	for _, dir := range []string{"proc", "dev"} {
		if err := root.MkdirAll(dir, 0o755); err != nil {
			return errs.New(errs.Failed, "make /%s in the root of workload %s: %w", dir, s.Name, err)
		}
	}
	if err := root.MkdirAll("etc", 0o755); err == nil { // a tree can do without the file
		if f, err := root.OpenFile("etc/hosts", os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644); err == nil {
			f.Close()
		}
	}
	return nil
}

// fate selects what tearDown does with a tree's files.
type fate int

const (
	keepFiles  fate = iota // it exited: keep the output readable
	dropOutput             // it is removed: volumes belong to the user and stay
	moveAway               // it moved: also remove volumes that drover created or received
)

// tearDown kills a tree and then removes its host resources. Idempotent.
func (h *Host) tearDown(ctx context.Context, s workload.Spec, p place, files fate) error {
	ctx, cancel := context.WithTimeout(ctx, endTime)
	defer cancel()
	var all error
	group := cgroup.Group(p.Cgroup)
	dumped, lock := h.client(s.Name).Images(), h.client(s.Name).NetworkLock() // from a dump that was never recorded
	if p.Cgroup != "" {
		all = errors.Join(all, keeper.KillTree(ctx, group, h.images(s.Name), dumped))
	}
	if p.Container != nil { // its keeper has no mount namespace whose end would unmount them
		all = errors.Join(all, tmpfs.Place{Pid: os.Getpid(), Dir: h.tmpfsDir(s.Name)}.Leave())
	}
	all = errors.Join(all, h.endKeeper(ctx, s.Name))
	if p.Cgroup != "" && !p.Foreign {
		all = errors.Join(all, group.Remove(ctx))
	}
	all = errors.Join(all, keeper.EndStrays(h.images(s.Name), dumped))
	keeper.SweepTemp(h.images(s.Name), h.log)
	if p.Container != nil { // before the fence goes: its dead sockets still send
		all = errors.Join(all, h.tearDownContainer(ctx, s, p, files))
	}
	all = errors.Join(all, h.disconnect(ctx, s), h.unlock(s, p.Lock), h.unlock(s, lock), h.removeImages(s.Name))
	h.removeStubs(s, p)
	if files == moveAway {
		all = errors.Join(all, h.leaveVolumes(s, p))
	}
	if files == dropOutput {
		all = errors.Join(all, h.dropOutputAside(s.Name))
	}
	if files != keepFiles {
		all = errors.Join(all, os.RemoveAll(h.store.output(s.Name)), h.dropRoot(s.Name), h.forgetAsides())
		all = errors.Join(all, h.removeMountPoints(s, p))
		h.removeMade(s.Name, p)
	}
	if all != nil {
		return errs.New(errs.KindOf(all), "remove what is left of workload %s: %w", s.Name, all)
	}
	return nil
}

// removeMade removes the directories that drover has made in the host's file system, if they are empty and nobody
// else's.
func (h *Host) removeMade(name string, p place) {
	for _, dir := range slices.Backward(p.Made) {
		if !h.mountsAt(name, dir) {
			_ = volumes.Remove(dir) // one with something in it stays
		}
	}
}

// endKeeper ends the workload's keeper and filler, and removes their directory. It aborts any remaining hold, since the
// tree is dead by now.
func (h *Host) endKeeper(ctx context.Context, name string) error {
	c := h.client(name)
	if err := c.Quit(ctx); err != nil && errs.KindOf(err) != errs.Unavailable {
		if hold, err := c.Hold(ctx); err == nil && hold != nil {
			_ = hold.Abort(ctx)
		}
		_ = c.Quit(ctx)
	}
	if err := keeper.Gone(ctx, c.Dir); err != nil {
		return err
	}
	if err := keeper.EndFiller(ctx, c.Dir); err != nil {
		return err
	}
	return os.RemoveAll(string(c.Dir))
}

// mkdirs makes a directory and those above it and notes the new ones.
func (p *place) mkdirs(path string, mode uint32) error {
	return volumes.MakeAll(path, mode, func(made string) { p.Made = append(p.Made, made) })
}
