// Package snapshot captures a tree with its files, and restores it: for checkpoints, restore points and drills. The
// caller holds the workload's lock and ends the tree's hold. Start with capture and Restoration; Manifest and Dir are
// the stored form.
package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"math"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/points"
	"drover/worker/records"
	"drover/worker/resources"
)

// Subject is a tree that is to be captured.
type Subject struct {
	Host   *resources.Host
	Driver driver.Driver
	Record records.Record // with its discovered directories
	Engine engine.Engine  // that dumps it
	CRIU   string         // its version
	// Attached returns its start files and jobs. It may be nil.
	Attached func(context.Context) (json.RawMessage, error)
	// Servers returns the local servers that it has connected to. It may be nil.
	Servers func() []workerapi.LocalServer
	// Firewall returns who can reach it, given its container if it is one. It may be nil.
	Firewall func(context.Context, *workerapi.Container) (json.RawMessage, error)
	// Local picks the host's files that go with it besides. It may be nil.
	Local LocalFiles
}

// LocalFiles is local.Sender.
type LocalFiles interface {
	Sort(ctx context.Context, r records.Record) error
	Listed() files.Dir
	Dir(ctx context.Context, when mirror.When) (files.Dir, error)
	Stored() (outline json.RawMessage, isNeeded bool, err error)
}

// capture saves a tree with its files as of one instant: most of it in rounds while the tree runs, and the rest while it
// is frozen. A checkpoint and a restore point differ only in where that goes, and in who copies the memory.
type capture struct {
	Subject
	sender *files.Sender
	// A checkpoint's files go to copies. A restore point's go to held and its memory through tracked; those are nil for a
	// checkpoint.
	copies  *Dir
	held    *spool
	tracked *trackedMemory
	whole   whole

	// Sharers lists the processes of other workloads that write to the tree's volumes. It may be nil.
	Sharers func() []int
	With    *points.Party // keeps the dump in step with those of other trees; nil if it is captured alone

	filesOnly  bool   // the processes are left out, and with them the files in memory
	undumpable string // the reason for filesOnly
	torn       bool   // a pass of the frozen tree was cut short
	noEvents   bool   // large files are read whole when they change
}

func newCapture(s Subject) capture {
	return capture{Subject: s, sender: files.NewSender(s.Host.Log.With("workload", s.Record.Spec.Name))}
}

// Rounds continue while they help. There are usually two or more, because the last one's pages are read again in the freeze.
const (
	leastRounds = 2
	mostRounds  = 5
	shortRound  = 100 * time.Millisecond
	fewPages    = 512
	// longRound is the round duration above which files without change events are scanned again. Each scan reads every
	// changed file in full, and the freeze does that anyway.
	longRound = time.Second
	// mostHeld is how many bytes the rounds buffer. The buffer is sent after the freeze, so that rounds need not wait
	// for the link.
	mostHeld = 256 << 20
)

// rounds makes at least least rounds, unless one mostlyHashes, and continues while they help.
// What does not fit into held goes to out.
func (c *capture) rounds(ctx context.Context, out io.Writer, least int) error {
	for n, before := 1, time.Duration(math.MaxInt64); ; n++ {
		begun := time.Now()
		to := &spill{held: c.held, most: mostHeld, out: out}
		found, err := c.tracked.round(ctx, to)
		if err != nil {
			return err
		}
		mounted, err := c.meetMounts()
		if err == nil && (mounted || !c.noEvents || before > longRound) {
			err = c.sendFiles(ctx, mirror.PassOptions{}, to)
		}
		if err != nil {
			return err
		}
		if !to.spilled && mostlyHashes(found) {
			return nil
		}
		took := time.Since(begun)
		// A round that has mostly read the pages of the one before is followed by a much shorter one.
		shrinks := found.Again > max(fewPages, 2*found.Emitted)
		if n == mostRounds || n >= least && !shrinks && (took < shortRound || took > before/2 && !to.spilled) {
			return nil
		}
		before = took
	}
}

// mostlyHashes reports whether a round has mostly hashed unchanged shared memory, such as a database's buffers. Another
// round would do that again, and so would the freeze, which therefore gains little from it.
func mostlyHashes(found track.RoundStats) bool {
	const large = 64 << 20 / image.PageSize
	private := found.Scanned - found.Shared
	return found.Shared >= large && found.Shared > 4*private && found.Shared > 2*found.Emitted
}

// meetMounts refreshes the list of the tree's tmpfs mounts and reports whether it changed. A checkpoint leaves them to
// CRIU, which archives them during the freeze.
func (c *capture) meetMounts() (changed bool, err error) {
	if c.copies != nil || c.filesOnly || !c.Record.Spec.Traits().OwnTmpfs {
		return false, nil
	}
	here, err := c.Driver.Inspector.Tmpfs(c.Record, engine.Options{})
	if err != nil {
		return false, err
	}
	return c.sender.Meet(here), nil
}

func (c *capture) list() files.List { return c.Driver.Inspector.Files(c.Host, c.Record) }

// writers lists the processes that may write the tree's files.
func (c *capture) writers() []int {
	if c.Sharers == nil {
		return c.Record.Pids()
	}
	return append(c.Record.Pids(), c.Sharers()...)
}

// sendFiles sends what has changed in the tree's files: to the copies of a checkpoint, or else to out.
func (c *capture) sendFiles(ctx context.Context, options mirror.PassOptions, out io.Writer) error {
	list, name := c.list(), c.Record.Spec.Name
	if c.Local != nil {
		dir, err := c.Local.Dir(ctx, options.When)
		if err != nil {
			return err
		}
		list = append(list, dir)
	}
	send := func(out io.Writer) error {
		found, err := c.sender.Pass(ctx, list, c.writers, options, out)
		if found.Scanned != nil {
			c.Host.Log.Info("every pass looks at all files of a volume", "workload", name, "why", found.Scanned)
		}
		if found.NoEvents != nil {
			c.noEvents = true
			c.Host.Log.Info("large files are read whole when they change", "workload", name, "why", found.NoEvents)
		}
		return err
	}
	switch {
	case len(list) == 0:
		return nil
	case c.copies != nil:
		return c.copies.updateCopies(ctx, send)
	}
	return send(out)
}

// describe begins the manifest of a dump of the tree, whose current record is r.
func (c *capture) describe(r records.Record, options engine.Options, final migration.FinalState) Manifest {
	m := Manifest{Format: format, Spec: r.Spec, Epoch: r.Epoch, Final: final, Engine: c.CRIU, Made: time.Now().UTC(), KeepStopped: r.KeepStopped}
	m.Unit, m.Boots = r.Service.Name, r.Service.Boots
	if r.State != workload.Stopped {
		m.KeepStopped = resources.StoppedIn(r.Pids())
	}
	m.Copies = c.copiesOfFiles()
	options = c.beforeDump(r, options)
	options.External = driver.MergeExternal(options.External, c.sender.External())
	m.Options, m.InMemory = options, c.sender.Tmpfs()
	return m
}

func (c *capture) copiesOfFiles() (all []fileCopy) {
	for _, d := range c.list().Distinct() {
		all = append(all, fileCopy{Volume: d.Number, Inside: d.Inside, Host: d.Host, File: d.About == mirror.Part})
	}
	return all
}

// dump writes the images, and returns while the tree is held. What has changed since the last round is copied meanwhile.
// frozen is called when the tree stands still.
func (c *capture) dump(ctx context.Context, req engine.DumpRequest, frozen func(at time.Time)) (engine.Hold, error) {
	var since time.Time
	var copying errgroup.Group // it finishes even if the dump fails: see Retry
	req.AtFreeze = func(still context.Context) error {
		at := time.Now()
		frozen(at)
		if c.With != nil {
			if err := c.With.Frozen(still, at); err != nil {
				return err
			}
		}
		since = time.Now()
		if changed, err := c.meetMounts(); changed || err != nil {
			return errors.Join(err, errs.New(errs.Failed, "the service has mounted or unmounted a tmpfs just now: %w", engine.ErrMoment))
		}
		copying.Go(func() error { return c.copyFrozen(ctx, since) })
		if c.With != nil { // CRIU waits for this function
			return nil
		}
		return copying.Wait()
	}
	if c.With != nil {
		req.Options.InSet = true // connections between the trees change until all are frozen
		req.BeforeFreeze = c.With.Poised
	}
	hold, err := c.Engine.Dump(ctx, req)
	if err == nil && c.With != nil {
		err = c.With.Dumped(ctx)
	}
	if err := cmp.Or(err, copying.Wait()); err != nil {
		return hold, err
	}
	// CRIU has made links to deleted open files.
	return hold, c.sendFiles(ctx, mirror.PassOptions{When: mirror.Again, Since: since, Last: true}, c.held)
}

// copyFrozen copies what has changed between the last round and the freeze.
func (c *capture) copyFrozen(ctx context.Context, since time.Time) error {
	err := c.tracked.changed(ctx, c.held)
	if err == nil {
		err = c.sendFiles(ctx, mirror.PassOptions{When: mirror.Still, Since: since}, c.held)
	}
	c.torn = err != nil
	return err
}

// Attempts and pause for a dump that fails transiently.
const (
	freezeTries = 8
	freezePause = 50 * time.Millisecond
)

// Retry calls freeze until it does not fail for the moment. What a failed attempt has copied counts as sent; later changes
// are detected again.
func (c *capture) Retry(ctx context.Context, freeze func() error) error {
	for try := 1; ; try++ {
		if err := freeze(); !errors.Is(err, engine.ErrMoment) || c.torn || try == freezeTries {
			return err
		}
		if !wait.Sleep(ctx, freezePause) {
			return ctx.Err()
		}
	}
}

// Commit applies a dump's final state, or releases a restored tree.
func Commit(ctx context.Context, hold engine.Hold) (engine.Stats, error) {
	stats, err := hold.Commit(ctx)
	if err != nil {
		return stats, errs.Wrap(err, "apply the final state")
	}
	return stats, nil
}
