package move

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/host/pace"
	"drover/worker/move/rules"
)

// coldTarget is the target's strategy in a cold move. It receives files only. At COMMIT it starts the program with its
// clients locked out, and lets them in once the program listens.
type coldTarget struct {
	t      *target
	stream *transfer.Receiver // set while work runs
	in     *incoming          // unpacks the stream; set while work runs
}

func (c *coldTarget) prepare() error {
	c.t.req.Inventory = c.t.req.Inventory.ForCold()
	return nil
}

func (c *coldTarget) resume(ctx context.Context, program rules.Program) { c.t.tryAll(ctx, program) }

// incompleteLocked returns nil, because the files are on the disk before the program starts.
func (*coldTarget) incompleteLocked() *workerapi.Filling { return nil }

// work receives the files and writes them to the disk.
func (c *coldTarget) work(ctx context.Context) error {
	in := &incoming{ctx: ctx, reservation: c.t.reservation, images: c.t.reservation.Images(), migration: c.t.req.Migration, epoch: c.t.req.Epoch, shared: NewSharedMemory(0), begun: make(chan struct{})}
	defer in.shared.Close()
	var last atomic.Bool
	in.take = func(s pace.Priority) { last.Store(s == pace.Hurrying); c.t.setPriority(s) }
	in.updated = func() error { // so that Settle has only the last pass to flush
		if last.Load() || c.t.req.DryRun {
			return nil
		}
		return c.t.reservation.Sync(ctx)
	}
	c.stream = transfer.NewReceiver(in)
	c.in = in
	var member *barrier.Member
	if c.t.isMixed() {
		member = c.t.host.sets.Join(c.t.req.Migration, c.t.req.With)
	}
	defer member.Leave()
	_, err := c.t.run(ctx, rules.Receiving)
	if err == nil {
		_, err = c.t.run(ctx, c.t.snapshot().Rebuilding())
	}
	if stuck := c.stream.Stop(); stuck != nil {
		c.t.log.Warn("cannot stop the stream cleanly", "error", stuck)
	}
	go c.stream.Close()
	c.stream = nil
	c.in = nil
	if err == nil {
		member.Follow()               // the live members may have waited for the files of a common volume
		_ = member.Wait(ctx, allHeld) // if another has failed, the verdict is ABORT
	}
	return err
}

func (c *coldTarget) do(ctx context.Context, op rules.Op) error {
	switch op {
	case rules.Receive:
		return c.t.receive(ctx, c.stream, c.in)
	case rules.Settle, rules.Start, rules.Probe, rules.Serve:
		return c.t.inStep(ctx, op, func() error { return c.doProgram(ctx, op) })
	case rules.TellHeld, rules.TellReleased: // there is no probation: a later exit is handled like any workload's
		c.t.publishStep(op, c.t.recoveryNote)
		return nil
	case rules.Discard:
		return c.t.discard(ctx, nil)
	}
	return errs.New(errs.Failed, "a target cannot %s", op)
}

// doProgram executes the ops that start the program, and logs how long each takes.
func (c *coldTarget) doProgram(ctx context.Context, op rules.Op) error {
	program := c.t.reservation
	defer func(begun time.Time) { c.t.log.Info(op.String(), "took", time.Since(begun)) }(time.Now())
	switch op {
	case rules.Settle:
		return errs.Wrap(program.Settle(ctx), "write the files of %s to the disks of %s", c.t.req.Spec.Name, c.t.host.cfg.Host)
	case rules.Start:
		c.t.decided()
		return program.Start(ctx, c.t.lendsAddress())
	case rules.Probe:
		return program.Probe(ctx, cmp.Or(c.t.req.Options.FreezeDeadline, migration.DefaultStartTime))
	}
	if err := program.Serve(ctx); err != nil {
		return errs.Wrap(err, "let the clients of %s in", c.t.req.Spec.Name)
	}
	c.t.reachable.pass()
	c.t.noteRelease()
	return nil
}
