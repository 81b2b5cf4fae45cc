package workloads

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http/httputil"
	"os"
	"path/filepath"
	"sync"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/workload"
	workerapi "drover/worker/api"
	"drover/worker/cgroup"
	"drover/worker/container"
	"drover/worker/mirror"
	"drover/worker/network"
	"drover/worker/supervisor"
	"drover/worker/tmpfs"
	"drover/worker/tree"
	"drover/worker/volumes"
)

var _ tree.ContainerReservation = (*reservation)(nil)

// mostRecords bounds a container's records, in bytes.
const mostRecords = 16 << 20

// awaitContainer prepares the record r of an incoming container. Its manager creates the cgroup.
func (h *Host) awaitContainer(ctx context.Context, r *record, inv workerapi.Inventory) error {
	c, err := managerOf(r.Spec).Plan(ctx, inv)
	if err != nil {
		return err
	}
	found, err := supervisor.JudgeContainer(ctx, inv.Container)
	if err := cmp.Or(err, container.Refusal(found)); err != nil {
		return err
	}
	wasHere := r.Service.Disarmed && c.Unit.Name != "" && r.Service.Unit == c.Unit.Name
	r.Place.Container, r.Place.Cgroup, r.Place.Foreign = &c, filepath.Join(h.mount, inv.Container.Cgroup), true
	r.Service = service{Service: containerService(r.Spec, inv.Container), Disarmed: true, Arrives: true, New: !wasHere}
	return nil
}

// stagedFiles opens the directory that a container's writable layer or its log is received in.
func stagedFiles(c *container.Container, number int) (v mirror.Volume, err error) {
	part := container.StagedLog
	if v.Skip = nothing; number == layerVolume {
		part, v.About = container.StagedLayer, mirror.Layer
	}
	v.Dir, err = os.Open(c.Staged(part))
	return v, err
}

// TakeImage implements tree.ContainerReservation.
func (s *reservation) TakeImage(ctx context.Context, conn io.ReadWriter) error {
	m, id := managerOf(s.rec.Spec), s.rec.Place.Container.Image
	has, err := m.HasImage(ctx, id)
	if err := answerSource(conn, !has, err); err != nil || has {
		return err
	}
	image := httputil.NewChunkedReader(conn)
	err = m.LoadImage(ctx, id, image)
	_, _ = io.Copy(io.Discard, image) // the source reads the reply only after sending everything
	return answerSource(conn, false, err)
}

// TakeRecords implements tree.ContainerReservation.
func (s *reservation) TakeRecords(ctx context.Context, conn io.ReadWriter) error {
	var records container.Records
	if err := json.NewDecoder(io.LimitReader(conn, mostRecords)).Decode(&records); err != nil {
		return answerSource(conn, false, errs.New(errs.Invalid, "the container's records do not parse: %w", err))
	}
	err := error(errs.New(errs.Conflict, "the container's records came twice"))
	s.importer.once.Do(func() {
		var a *container.Arrival
		if a, err = s.importContainer(ctx, records); err == nil {
			err = s.importer.handOver(ctx, a)
		}
	})
	return answerSource(conn, false, err)
}

// importContainer makes the manager create the container. Discard blocks meanwhile.
func (s *reservation) importContainer(ctx context.Context, records container.Records) (*container.Arrival, error) {
	s.files.Lock()
	defer s.files.Unlock()
	if r := s.h.record(s.e); r.Migration != s.id || r.State != reserved {
		return nil, errs.New(errs.Conflict, "migration %s has no place for workload %s here any more", s.id, s.e.name)
	}
	if err := records.Check(*s.rec.Place.Container); err != nil {
		return nil, err
	}
	if err := s.h.noteUnit(s.e.name, records.Unit); err != nil {
		return nil, err
	}
	dir := s.h.standIn(s.e.name)
	if err := dir.Make(s.h.cfg.CRIU); err != nil {
		return nil, err
	}
	if s.rec.Spec.Address != "" {
		if err := network.FenceFlows(prefix(s.rec.Spec).Addr()); err != nil {
			return nil, err
		}
	}
	for _, volume := range s.rec.Spec.Found() { // a manager fills an empty one from the image
		filler, err := os.MkdirTemp(volume, ".drover-")
		if err != nil {
			return nil, err
		}
		defer os.Remove(filler)
	}
	a, err := managerOf(s.rec.Spec).Import(ctx, *s.rec.Place.Container, records, dir)
	if err == nil && !cgroup.Group(s.Cgroup()).Exists() {
		a.Close()
		return nil, errs.New(errs.Refused, "the container's runtime has not made its cgroup %s", s.Cgroup()).
			WithNext("use crun 1.21 or later, or runc, in the same version on both hosts")
	}
	return a, err
}

// importer passes an imported container, whose manager is waiting, to the restore. A manager waits for one restore
// only.
type importer struct {
	once    sync.Once
	arrived chan *container.Arrival
	ready   chan struct{} // closed when CRIU waits for the images
	over    chan struct{} // closed when the restore has returned err
	err     error
}

func newImporter() *importer {
	return &importer{arrived: make(chan *container.Arrival), ready: make(chan struct{}), over: make(chan struct{})}
}

// handOver passes a to the restore and waits until that is ready.
func (i *importer) handOver(ctx context.Context, a *container.Arrival) error {
	select {
	case i.arrived <- a:
	case <-ctx.Done():
		a.Close()
		return ctx.Err()
	}
	select {
	case <-i.ready:
		return nil
	case <-i.over:
		return i.err
	}
}

// containerRebuilder is the engine of a container's reservation.
type containerRebuilder struct {
	engine.Engine
	s *reservation
}

// Restore implements engine.Engine.
func (r containerRebuilder) Restore(ctx context.Context, req engine.RestoreRequest) (hold engine.Hold, err error) {
	i := r.s.importer
	var a *container.Arrival
	select {
	case a = <-i.arrived:
	case <-i.over:
		return nil, cmp.Or(i.err, engine.ErrLost)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer close(i.over)
	defer func() { go a.Close() }() // closing a mount waits for a grace period of the kernel's
	req.Options.Root, req.Options.External = a.Root, a.External(req.Cgroup)
	for n := range tmpfs.Most {
		req.Options.External = append(req.Options.External, "mnt["+tmpfsKey(n)+"]:"+tmpfs.Path(r.s.h.tmpfsDir(r.s.e.name), n))
	}
	maps.Copy(req.Inherit, a.Inherit)
	complete := req.AtReady
	req.AtReady = func(ctx context.Context) (bool, error) {
		close(i.ready)
		lazy, err := complete(ctx)
		if err != nil {
			return false, err
		}
		return lazy, errors.Join(a.Place(), addFlows(r.s.rec.Spec, req.Images), r.s.sameVolumes())
	}
	hold, i.err = r.Engine.Restore(ctx, req)
	return hold, i.err
}

// sameVolumes fails if a volume's directory was replaced after its files were received.
func (s *reservation) sameVolumes() error {
	for _, v := range s.rec.Place.Volumes {
		if v.Shared {
			continue
		}
		dir, err := v.OpenDir()
		if err != nil {
			return err
		}
		dir.Close()
	}
	return nil
}

// addFlows forwards the connections that the source has forwarded from the workload's address.
func addFlows(s workload.Spec, images *os.File) error {
	var flows []network.Flow
	b, err := os.ReadFile(filepath.Join(through(images), flowsImage))
	if err == nil {
		flows, err = network.ParseFlows(b, prefix(s).Addr())
	}
	if err != nil {
		return errs.New(errs.Invalid, "read %s: %w", flowsImage, err)
	}
	return network.AddFlows(flows)
}

// syncContainer waits until the manager has recorded the released tree as its container, and flushes that to disk. The
// source is kept until then.
func (s *reservation) syncContainer(ctx context.Context) error {
	r := s.h.record(s.e)
	c := s.rec.Place.Container
	err := r.inspectContainer(ctx)
	if err == nil && r.Place.Container != nil {
		if err = r.Place.Container.ShareShm(); !s.h.inCgroup(r.Pid, r.Place.Cgroup) {
			err = errs.New(errs.Failed, "the container's runtime has taken it out of %s", r.Place.Cgroup)
		}
	}
	if err != nil && !gonePid(r.Pid) { // probation handles an exited tree
		return err
	}
	disk := volumes.Volume{Volume: workload.Volume{Host: c.Store, Shared: true}}
	return errors.Join(c.RemoveStaging(), disk.Sync())
}
