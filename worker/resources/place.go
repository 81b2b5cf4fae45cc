package resources

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/keeper"
	"drover/worker/network"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
)

// EndTime is the timeout for ending a keeper or tearing down a tree.
const EndTime = 20 * time.Second

// Rootfs returns the directory that becomes the tree's root, or "" for a tree in the host's mount namespace.
func Rootfs(s workload.Spec) string {
	switch {
	case s.Traits().Apart:
		return "/"
	case !s.Traits().Sandboxed:
		return ""
	case s.Rootfs == "":
		return "/"
	}
	return s.Rootfs
}

// Plan returns the place that a spec needs on this host. It changes nothing. incoming says that its files come with a
// migration; before is the place of the workload's last tree here.
func (h *Host) Plan(s workload.Spec, incoming bool, before records.Place) (records.Place, error) {
	p := records.Place{Cgroup: string(cgroup.For(h.Mount, s.Name)), Root: before.Root, Made: before.Made, Points: before.Points}
	p.PidCounter = before.PidCounter
	if incoming {
		p.CommonVolumes = before.CommonVolumes
	}
	if root := Rootfs(s); root != "" && p.Root == "" {
		if info, err := os.Stat(root); err != nil || !info.IsDir() {
			return p, errs.New(errs.NotFound, "root file system %s of service %s is not a directory on this host", root, s.Name).
				WithNext("put it there, or choose another --rootfs")
		}
	}
	var err error
	p.Volumes, err = planVolumes(s, incoming, before)
	return p, err
}

// MayUse refuses a cgroup that already has processes. They could belong to another worker's workload of the same name,
// and a clean-up here would kill them.
func MayUse(p records.Place) error {
	if p.HasPlaceholder || !cgroup.Group(p.Cgroup).Populated() {
		return nil
	}
	return errs.New(errs.Conflict, "cgroup %s has processes that are not of a service of this worker", p.Cgroup).
		WithNext("see whose they are: cat %s/cgroup.procs; another worker on this machine may have a service of that name", p.Cgroup)
}

// Make creates a tree's host resources: it makes the volumes in p, calls own for the driver's additions, attaches the
// address and starts the keeper. After an error the caller calls TearDown.
func (h *Host) Make(ctx context.Context, s workload.Spec, p *records.Place, fenced bool, own func() error) (keeper.Keeper, error) {
	if err := makeVolumes(p, s); err != nil {
		return nil, err
	}
	NoteData(p)
	if err := own(); err != nil {
		return nil, err
	}
	if err := h.Address(s).Attach(ctx, fenced); err != nil {
		return nil, err
	}
	return h.Spawn(ctx, s, *p)
}

// Fate selects what TearDown does with a tree's files.
type Fate int

const (
	KeepFiles  Fate = iota // it exited: keep the output readable
	DropOutput             // it is removed: volumes belong to the user and stay
	MoveAway               // it moved: also remove volumes that drover created or received, and rename the others
)

// TearDown kills a tree and then removes its host resources. own, which may be nil, removes what the tree's driver has
// added. Idempotent.
func (h *Host) TearDown(ctx context.Context, s workload.Spec, p records.Place, fate Fate, own func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, EndTime)
	defer cancel()
	var all error
	group := cgroup.Group(p.Cgroup)
	dumped, lock := h.Keeper(s.Name).Images(), h.Keeper(s.Name).NetworkLock() // from a dump that was never recorded
	if p.Cgroup != "" {
		all = errors.Join(all, keeper.KillTree(ctx, group, h.Images(s.Name), dumped))
	}
	if t := s.Traits(); t.OwnTmpfs && !t.Sandboxed { // its keeper has no mount namespace whose end would unmount them
		all = errors.Join(all, files.TmpfsPlace{Pid: os.Getpid(), Dir: h.TmpfsDir(s.Name)}.Leave())
	}
	all = errors.Join(all, h.Keeper(s.Name).End(ctx))
	if p.Cgroup != "" && !p.Foreign {
		all = errors.Join(all, group.Remove(ctx))
	}
	all = errors.Join(all, keeper.KillOrphanedCRIU(h.Images(s.Name), dumped))
	keeper.SweepTemp(h.Images(s.Name), h.Log)
	if own != nil { // before the fence is removed: the dead tree's sockets still send packets
		all = errors.Join(all, own(ctx))
	}
	if isUndone := fate == MoveAway || p.Container != nil && p.Container.IsPlanned(); isUndone && !s.HasOwnNetwork() {
		// Another member's container may be killed only when the fence has fallen. Its resets must not get the address.
		all = errors.Join(all, network.ForgetForwarded(h.Address(s).Addr()))
	}
	all = errors.Join(all, h.Disconnect(ctx, s), h.RemoveLock(s, p.Lock), h.RemoveLock(s, lock), h.RemoveImages(s.Name))
	h.RemoveStubs(s, p)
	if fate == MoveAway {
		all = errors.Join(all, h.leaveCommonVolumes(s, OutdatedOn(h).markStaying(s, p)))
	}
	if fate == DropOutput {
		all = errors.Join(all, h.Asides.remove(h.Store.Output(s.Name)), LinksOn(h).Keep(s))
	}
	if fate != KeepFiles {
		all = errors.Join(all, os.RemoveAll(h.Store.Output(s.Name)), h.DropRoot(s.Name), h.Asides.Prune())
		all = errors.Join(all, h.RemoveMountPoints(s, p))
		h.RemoveMade(s.Name, p)
	}
	if all != nil {
		return errs.New(errs.KindOf(all), "remove what is left of service %s: %w", s.Name, all)
	}
	return nil
}

// LetGo moves a living tree from the cgroup that drover made for it to the host's root cgroup, and removes the emptied
// cgroup.
func (h *Host) LetGo(ctx context.Context, p records.Place) error {
	if group := cgroup.Group(p.Cgroup); p.Cgroup != "" && !p.Foreign {
		if err := group.MoveAll(cgroup.Group(h.Mount)); err != nil {
			h.Log.Warn("a released tree stays in its cgroup", "cgroup", group, "error", err)
		} else if !group.Populated() {
			return group.Remove(ctx)
		}
	}
	return nil
}

// RemoveMade removes the directories that drover has made in the host's file system, if they are empty and no other
// workload uses them.
func (h *Host) RemoveMade(name string, p records.Place) {
	for _, dir := range slices.Backward(p.Made) {
		isVolume := slices.ContainsFunc(h.Store.Others(name), func(other records.Record) bool {
			return slices.ContainsFunc(other.Spec.Volumes, func(v workload.Volume) bool { return v.Host == dir })
		})
		if !isVolume && !h.mountsAt(name, dir) {
			_ = volumes.Remove(dir) // one with something in it stays
		}
	}
}

// mkdirs makes a directory and those above it and notes the new ones.
func mkdirs(p *records.Place, path string, mode uint32) error {
	return volumes.MakeAll(path, mode, func(made string) { p.Made = append(p.Made, made) })
}

// Claim plans the place of r's tree, whose files are on this host, and records it before anything of it is made.
func (h *Host) Claim(r *records.Record) error {
	p, err := h.Plan(r.Spec, false, r.Place)
	if err != nil {
		return err
	}
	if r.Service.Name != "" && r.Place.Cgroup != "" { // the tree is restored into its service's cgroup
		r.Place.Volumes = p.Volumes // its driver has planned the rest
		p = r.Place
	}
	if err := MayUse(p); err != nil {
		return err
	}
	r.Place = p
	return h.Store.Put(*r)
}

// ClearOutput removes the output of an earlier tree of that name.
func (h *Host) ClearOutput(name string) error {
	if err := errors.Join(h.Asides.remove(h.Store.Output(name)), os.RemoveAll(h.Store.Output(name)), h.Asides.Prune()); err != nil {
		return errs.New(errs.Failed, "clear the output of service %s: %w", name, err)
	}
	return nil
}
