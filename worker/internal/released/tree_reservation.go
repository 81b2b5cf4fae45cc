package released

import (
	"context"
	"errors"
	"io"
	"time"

	"drover/engine"
	"drover/engine/lazy"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/internal/files"
	"drover/worker/internal/network/queue"
	"drover/worker/internal/tree"
)

// reservationOf returns the released view of a live reservation. It undoes liveReservation.
func reservationOf(live tree.Reservation) Reservation {
	switch live := live.(type) {
	case nil:
		return nil
	case foreignReservation:
		return live.Reservation
	}
	switch view := (reservationView{live}); {
	case !live.Files().Features().Changes:
		return view
	case live.Container() == nil:
		return copyView{view}
	default:
		return fullReservationView{copyView{view}}
	}
}

// liveReservation adapts a released reservation to the live interface. It undoes reservationOf.
func liveReservation(r Reservation) tree.Reservation {
	switch r := r.(type) {
	case nil:
		return nil
	case reservationView:
		return r.live
	case copyView:
		return r.live
	case fullReservationView:
		return r.live
	}
	return foreignReservation{r}
}

// reservationView implements Reservation and no optional interface.
type reservationView struct{ live tree.Reservation }

func (v reservationView) Cgroup() string { return v.live.Cgroup() }

func (v reservationView) Images() string { return v.live.Images() }

func (v reservationView) Accept(ctx context.Context, pid int, epoch migration.Epoch, stopped bool) error {
	return v.live.Accept(ctx, pid, epoch, stopped)
}

func (v reservationView) Alive() (alive bool, code *int, signal int) { return v.live.Alive() }

func (v reservationView) Keep(ctx context.Context) error { return v.live.Keep(ctx) }

func (v reservationView) Discard(ctx context.Context) error { return v.live.Discard(ctx) }

func (v reservationView) Engine() engine.Engine { return v.live.Process().Engine() }

func (v reservationView) Options() engine.Options { return v.live.Process().Options() }

func (v reservationView) Hold() engine.Hold { return v.live.Process().Hold() }

func (v reservationView) Inherit() map[string]string { return v.live.Process().Inherit() }

func (v reservationView) Fills(ctx context.Context) error { return v.live.Filler().Fills(ctx) }

func (v reservationView) Fill(ctx context.Context, memory lazy.Files, eager bool) (letGo func(), err error) {
	return v.live.Filler().Fill(ctx, memory, eager)
}

func (v reservationView) Filling() (tree.Filling, error) { return v.live.Filler().Filling() }

func (v reservationView) Receive(ctx context.Context, f files.CarriedFile, data io.Reader) error {
	return v.live.Files().Receive(ctx, f, data)
}

func (v reservationView) Sync(ctx context.Context) error { return v.live.Files().Sync(ctx) }

// copyView adds Copy, which the released model of a reservation had.
type copyView struct{ reservationView }

func (v copyView) Update(ctx context.Context, in io.Reader) error {
	return v.live.Files().Update(ctx, in)
}

func (v copyView) InMemory() int64 { return v.live.Files().InMemory() }

// fullReservationView adds the other optional interfaces, which a real reservation had.
type fullReservationView struct{ copyView }

func (v fullReservationView) NetNS() string { return v.live.Process().NetNS() }

func (v fullReservationView) Wanted() *workerapi.Wanted { return v.live.Files().Wanted() }

func (v fullReservationView) Tell(ctx context.Context, conn io.ReadWriter) error {
	return v.live.Files().Tell(ctx, conn)
}

func (v fullReservationView) TakeImage(ctx context.Context, conn io.ReadWriter) error {
	return v.live.Container().TakeImage(ctx, conn)
}

func (v fullReservationView) TakeRecords(ctx context.Context, conn io.ReadWriter) error {
	return v.live.Container().TakeRecords(ctx, conn)
}

func (v fullReservationView) Settle(ctx context.Context) error { return v.live.Program().Settle(ctx) }

func (v fullReservationView) Start(ctx context.Context) error { return v.live.Program().Start(ctx) }

func (v fullReservationView) Probe(ctx context.Context, limit time.Duration) error {
	return v.live.Program().Probe(ctx, limit)
}

func (v fullReservationView) Serve(ctx context.Context) error { return v.live.Program().Serve(ctx) }

// foreignReservation implements tree.Reservation and its parts with a released Reservation. Where that lacks an optional
// interface, the step is skipped or refused, as it was in the release.
type foreignReservation struct{ Reservation }

func (a foreignReservation) Process() tree.TargetProcess { return a }
func (a foreignReservation) Filler() tree.Filler         { return a }
func (a foreignReservation) Files() tree.TargetFiles     { return a }

func (a foreignReservation) Container() tree.TargetContainer {
	impl, _ := a.Reservation.(ContainerReservation)
	return impl
}

func (a foreignReservation) Program() tree.TargetProgram {
	impl, _ := a.Reservation.(tree.TargetProgram)
	return impl
}

func (a foreignReservation) Features() (f tree.FileFeatures) {
	_, f.Changes = a.Reservation.(Copy)
	_, f.Reuse = a.Reservation.(Teller)
	return f
}

func (a foreignReservation) NetNS() string {
	if impl, ok := a.Reservation.(interface{ NetNS() string }); ok {
		return impl.NetNS()
	}
	return ""
}

func (foreignReservation) ExpectDatagrams(queue.Datagrams) {}

func (a foreignReservation) Wanted() *workerapi.Wanted {
	if impl, ok := a.Reservation.(Wanting); ok {
		return impl.Wanted()
	}
	return nil
}

func (a foreignReservation) Tell(ctx context.Context, conn io.ReadWriter) error {
	if impl, ok := a.Reservation.(Teller); ok {
		return impl.Tell(ctx, conn)
	}
	return errors.ErrUnsupported
}

func (a foreignReservation) Update(ctx context.Context, in io.Reader) error {
	if impl, ok := a.Reservation.(Copy); ok {
		return impl.Update(ctx, in)
	}
	return errors.ErrUnsupported
}

func (a foreignReservation) InMemory() int64 {
	if impl, ok := a.Reservation.(Copy); ok {
		return impl.InMemory()
	}
	return 0
}

func (a foreignReservation) Kill(ctx context.Context) error {
	return a.Engine().Kill(ctx, engine.Tree{Cgroup: a.Cgroup()})
}
