package container

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http/httputil"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"

	"drover/engine"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
	"drover/worker/keeper"
	"drover/worker/network"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// maxRecords bounds a container's records, in bytes.
const maxRecords = 16 << 20

// Check implements driver.Target.
func (target) Check(ctx context.Context, inv workerapi.Inventory) ([]manager.Finding, error) {
	all, err := managerOf(inv.Spec).Mover.CheckTarget(ctx, inv)
	if err != nil || inv.Container == nil {
		return all, err
	}
	more, err := supervisor.CheckContainer(ctx, inv.Container)
	return append(all, more...), err
}

// Expect implements driver.Target.
func (target) Expect(ctx context.Context, h *resources.Host, r *records.Record, inv workerapi.Inventory) (err error) {
	if r.Place, err = h.Plan(r.Spec, true, r.Place); err != nil {
		return err
	}
	return expectContainer(ctx, h, r, inv)
}

// Prepare implements driver.Target. The container's runtime makes the cgroup later.
func (target) Prepare(ctx context.Context, h *resources.Host, r *records.Record) (keeper.Keeper, error) {
	return h.Make(ctx, r.Spec, &r.Place, true, r.Place.Container.MakeStaging)
}

// Arrive implements driver.Target.
func (target) Arrive(h *resources.Host, r records.Record) driver.Arrival {
	return &arrival{driver.PlainArrival{Host: h, Record: r}, newImporter()}
}

// arrival is the driver.Arrival of a container. Its restore starts only after the manager's records have been received.
type arrival struct {
	driver.PlainArrival
	importer *importer
}

func (s *arrival) Receive(ctx context.Context, stage driver.Stage, conn io.ReadWriter, making sync.Locker) error {
	if stage == driver.Image {
		return s.takeImages(ctx, conn)
	}
	return s.takeRecords(ctx, conn, making)
}

// takeImages answers sendImages.
func (s *arrival) takeImages(ctx context.Context, conn io.ReadWriter) error {
	if err := s.makeWay(ctx); err != nil {
		return answerSource(conn, false, err)
	}
	if s.Record.Place.HasPlaceholder && s.Record.Place.Container.Image == "" { // the container exists, so its image does
		return answerSource(conn, false, nil)
	}
	for id := []byte(s.Record.Place.Container.Image); manager.IsID(string(id)); {
		if err := takeImage(ctx, managerOf(s.Record.Spec).Images, string(id), conn); err != nil {
			return err
		}
		if _, err := io.ReadFull(conn, id); err != nil {
			return nil //nolint:nilerr // the source has no more, or notices the failure itself
		}
	}
	return answerSource(conn, false, errs.New(errs.Invalid, "the source has named no image"))
}

func takeImage(ctx context.Context, m manager.Images, id string, conn io.ReadWriter) error {
	done, err := awaitImage(ctx, id)
	if err != nil {
		return answerSource(conn, false, err)
	}
	defer done()
	has, err := m.HasImage(ctx, id)
	if err := answerSource(conn, !has, err); err != nil || has {
		return err
	}
	image := httputil.NewChunkedReader(conn)
	err = m.LoadImage(ctx, id, image)
	_, _ = io.Copy(io.Discard, image) // the source reads the reply only after sending everything
	return answerSource(conn, false, err)
}

func (s *arrival) takeRecords(ctx context.Context, conn io.ReadWriter, making sync.Locker) error {
	var exported manager.Records
	if err := json.NewDecoder(io.LimitReader(conn, maxRecords)).Decode(&exported); err != nil {
		return answerSource(conn, false, errs.New(errs.Invalid, "the container's records do not parse: %w", err))
	}
	if s.Record.Cold != nil {
		s.importer.records.Store(&exported)
		return answerSource(conn, false, exported.Check(*s.Record.Place.Container))
	}
	err := error(errs.New(errs.Conflict, "the container's records came twice"))
	s.importer.once.Do(func() {
		var a *manager.Arrival
		making.Lock()
		a, err = s.importContainer(ctx, exported)
		if making.Unlock(); err == nil {
			err = s.awaitJoiners(ctx, a, exported.JoinedBy)
		}
		if err == nil {
			err = s.importer.handOver(ctx, a)
		}
	})
	return answerSource(conn, false, err)
}

// importContainer makes the manager create the container.
func (s *arrival) importContainer(ctx context.Context, exported manager.Records) (*manager.Arrival, error) {
	r := s.Host.Store.Get(s.Record.Spec.Name)
	if r.Migration != s.Record.Migration || r.State != records.Reserved {
		return nil, errs.New(errs.Conflict, "migration %s has no place for service %s here any more", s.Record.Migration, s.Record.Spec.Name)
	}
	return s.create(ctx, &r, exported)
}

// create makes the manager create r's container, and returns once it waits for the tree.
func (s *arrival) create(ctx context.Context, r *records.Record, exported manager.Records) (a *manager.Arrival, err error) {
	err = s.withRecords(exported, func() (err error) {
		if addr := s.addr(); addr.IsValid() {
			if err := network.FenceFlows(addr); err != nil {
				return err
			}
		}
		a, err = managerOf(s.Record.Spec).Mover.Import(ctx, *s.Record.Place.Container, exported, shimDir(s.Host, s.Record.Spec.Name))
		return err
	})
	if err != nil {
		return nil, err
	}
	if err = s.recordChosen(r, a.Container()); err == nil && !cgroup.Group(r.Place.Cgroup).Exists() {
		err = errs.New(errs.Refused, "the container's runtime has not made its cgroup %s", r.Place.Cgroup).
			WithNext("use crun 1.21 or later, or runc, in the same version on both hosts")
	}
	if err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

// withRecords prepares this host for a container with those records, and calls create.
func (s *arrival) withRecords(exported manager.Records, create func() error) error {
	if err := exported.Check(*s.Record.Place.Container); err != nil {
		return err
	}
	if err := s.Host.NoteUnit(s.Record.Spec.Name, exported.Unit); err != nil {
		return err
	}
	if err := makeShim(s.Host, s.Record); err != nil {
		return err
	}
	for _, volume := range s.Record.Spec.NamedVolumes() { // a manager fills an empty one from the image
		filler, err := os.MkdirTemp(volume, ".drover-")
		if err != nil {
			return err
		}
		defer os.Remove(filler)
	}
	return create()
}

// importer passes a newly created container from Receive to the restore, which runs in another goroutine. The
// container's runtime waits for one restore only.
type importer struct {
	once    sync.Once
	arrived chan *manager.Arrival
	ready   chan struct{} // closed when CRIU waits for the images
	over    chan struct{} // closed when the restore has returned err
	err     error
	records atomic.Pointer[manager.Records] // of a cold move, for Settle
}

func newImporter() *importer {
	return &importer{arrived: make(chan *manager.Arrival), ready: make(chan struct{}), over: make(chan struct{})}
}

// handOver passes a to the restore and waits until that is ready.
func (i *importer) handOver(ctx context.Context, a *manager.Arrival) error {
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

// take waits for the container that handOver passes. It fails if an earlier restore has used the container.
func (i *importer) take(ctx context.Context) (*manager.Arrival, error) {
	select {
	case a := <-i.arrived:
		return a, nil
	case <-i.over:
		return nil, cmp.Or(i.err, engine.ErrLost)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (s *arrival) addr() netip.Addr { return s.Host.Address(s.Record.Spec).Addr() }

// Sync waits until the manager has recorded the released tree as its container, and flushes that to disk. The
// source is kept until then.
func (s *arrival) Sync(ctx context.Context) error {
	if s.Record.Cold != nil {
		return s.syncStore()
	}
	r := s.Host.Store.Get(s.Record.Spec.Name)
	c := s.Record.Place.Container
	err := managerOf(r.Spec).Mover.Settle(ctx, *c)
	if err == nil {
		err = source{}.Refresh(ctx, &r)
	}
	if err == nil && r.Place.Container != nil {
		if err = r.Place.Container.ShareShm(); !s.Host.InCgroup(r.Pid, r.Place.Cgroup) {
			err = errs.New(errs.Failed, "the container's runtime has taken it out of %s", r.Place.Cgroup)
		}
	}
	if err != nil && !resources.GonePid(r.Pid) { // probation handles an exited tree
		return err
	}
	if err != nil && c.Pod == nil && !r.Service.IsUnit() { // only the manager's record can start it again
		if _, err := managerOf(r.Spec).Runner.Inspect(ctx, c.ID); manager.IsMissing(err) {
			return errs.Wrap(err, "the container has ended before its manager had recorded it")
		}
	}
	return errors.Join(c.RemoveStaging(), s.syncStore())
}
