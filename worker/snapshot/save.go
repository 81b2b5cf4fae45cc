package snapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/capture"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/files/mirror"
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

// saver is what checkpoints, restore points and the files for a rehearsal have in common: a capture, and the manifest that
// makes its result complete in itself.
type saver struct {
	Subject
	Capture *capture.Capture
	whole   whole

	// Sharers lists the processes of other workloads that write to the tree's volumes. It may be nil.
	Sharers func() []int

	filesOnly  bool   // the processes are left out, and with them the files in memory
	undumpable string // the reason for filesOnly
}

// captureSubject returns how a capture reads the tree's files. A restore point adds its memory and tmpfs mounts.
func (c *saver) captureSubject() capture.Subject {
	return capture.Subject{
		Tree: c.Record.Tree(), Engine: c.Engine, Files: c.dirsOfPass, Writers: c.writers,
		Log: c.Host.Log.With("workload", c.Record.Spec.Name),
	}
}

// close frees what was needed to copy files.
func (c *saver) close() {
	c.Capture.Close()
	c.whole.programs.Close()
}

func (c *saver) list() files.List { return c.Driver.Inspector.Files(c.Host, c.Record) }

// dirsOfPass is list with the host's local files that go with the tree.
func (c *saver) dirsOfPass(ctx context.Context, when mirror.When) (files.List, error) {
	if c.Local == nil {
		return c.list(), nil
	}
	dir, err := c.Local.Dir(ctx, when)
	return append(c.list(), dir), err
}

// writers lists the processes that may write the tree's files.
func (c *saver) writers() []int {
	if c.Sharers == nil {
		return c.Record.Pids()
	}
	return append(c.Record.Pids(), c.Sharers()...)
}

// describe begins the manifest of a dump of the tree, whose current record is r.
func (c *saver) describe(r records.Record, options engine.Options, final migration.FinalState) Manifest {
	m := Manifest{Format: format, Spec: r.Spec, Epoch: r.Epoch, Final: final, Engine: c.CRIU, Made: time.Now().UTC(), KeepStopped: r.KeepStopped}
	m.Unit = r.Service.Name
	m.Boots = r.Service.Boots
	if r.State != workload.Stopped {
		m.KeepStopped = resources.StoppedIn(r.Pids())
	}
	m.Copies = c.copiesOfFiles()
	options = c.beforeDump(r, options)
	options.External = driver.MergeExternal(options.External, c.Capture.External())
	m.Options = options
	m.InMemory = c.Capture.Mounts()
	return m
}

func (c *saver) copiesOfFiles() (all []fileCopy) {
	for _, d := range c.list().Distinct() {
		all = append(all, fileCopy{Volume: d.Number, Inside: d.Inside, Host: d.Host, File: d.About == mirror.Part})
	}
	return all
}

// dump dumps the tree, completes its files, and returns while it is held. After an error the tree may be held too, but nothing
// is being copied any more. with keeps the dump in step with those of other trees, and may be nil.
func (c *saver) dump(ctx context.Context, d capture.Dump, with *barrier.Party, frozen func(at time.Time)) (engine.Hold, error) {
	d.Frozen = func(ctx context.Context) error {
		at := time.Now()
		frozen(at)
		if with == nil {
			return nil
		}
		return with.Frozen(ctx, at)
	}
	if with != nil {
		d.Options.InSet = true // connections between the trees change until all are frozen
		d.BeforeFreeze = with.Poised
		d.Overtake = true // in a set, CRIU reads nothing of the tree while it waits for drover
	}
	hold, err := c.Capture.Dump(ctx, d)
	if err == nil && with != nil {
		err = with.Dumped(ctx)
	}
	if err := cmp.Or(err, c.Capture.AwaitCopying(context.WithoutCancel(ctx))); err != nil {
		return hold, err
	}
	return hold, c.Capture.LastFiles(ctx, c.Capture.StillSince())
}

// Retry calls freeze, which dumps the tree, until it does not fail for the moment.
func (c *saver) Retry(ctx context.Context, freeze func() error) error {
	return c.Capture.Retry(ctx, freeze, nil)
}

// Commit applies a dump's final state, or releases a restored tree.
func Commit(ctx context.Context, hold engine.Hold) (engine.Stats, error) {
	stats, err := hold.Commit(ctx)
	if err != nil {
		return stats, errs.Wrap(err, "apply the final state")
	}
	return stats, nil
}
