package snapshot

import (
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/files/programs"
	"drover/worker/files/volumes"
	"drover/worker/probe"
	"drover/worker/records"
	"drover/worker/resources"
)

// whole is the part of a capture that makes it independent of the host that restores it. It works before and after the
// pause, and sends nothing twice.
type whole struct {
	programs programs.Carrier
	image    *storedImage // nil until it has been sent
	setup    driver.Setup
	links    []workerapi.VolumeLink
	access   workerapi.VolumeAccess
	askAgain time.Time
}

// Restore points reuse what the tree's manager has said for setupShare times as long as it took to ask, or for
// setupHolds if that is longer. podman copies a container's whole log when it is asked.
const (
	setupHolds = 30 * time.Second
	setupShare = 500
)

// askManager brings the tree's setup up to date. The tree runs meanwhile.
func (c *saver) askManager(ctx context.Context) error {
	if c.Attached != nil { // so that complete has little to do while a checkpoint's tree is held
		if _, err := c.Attached(ctx); err != nil {
			return err
		}
	}
	begun := time.Now()
	if begun.Before(c.whole.askAgain) {
		return nil
	}
	setup, err := c.Driver.Storer.Setup(ctx, c.Host, c.Record)
	if err != nil {
		return errs.Wrap(err, "save how its manager runs it")
	}
	if !slices.Equal(setup.Images(), c.whole.setup.Images()) {
		c.whole.image = nil
	}
	c.whole.setup = setup
	if err := c.checkKind(); err != nil {
		return err
	}
	if err := c.describePaths(ctx); err != nil {
		return err
	}
	c.whole.askAgain = time.Now().Add(max(setupHolds, setupShare*time.Since(begun)))
	return nil
}

// describePaths finds out by which links the tree reaches its volumes, and who else can reach them.
func (c *saver) describePaths(ctx context.Context) (err error) {
	r := c.Record
	user := resources.VolumeUser{Spec: r.Spec, Pids: r.Pids(), Unit: r.Service.UnitName(), Owners: volumes.NewIDs()}
	if saved := c.whole.setup.Container; saved != nil {
		user.Binds = slices.Collect(maps.Values(supervisor.ContainerBinds(*saved)))
	}
	for _, dir := range r.Spec.Carried() {
		var st unix.Stat_t
		if unix.Stat(dir, &st) == nil { // to list all files would take too long for each point
			user.Owners.Add(int(st.Uid), int(st.Gid))
		}
	}
	c.whole.links, c.whole.access, err = user.Describe(ctx)
	return err
}

// describeFirewall adds to a manifest who can reach the tree.
func (c *saver) describeFirewall(ctx context.Context, m *Manifest) (err error) {
	if c.Firewall == nil {
		return nil
	}
	var container *workerapi.Container
	if saved := m.Setup.Container; saved != nil {
		container = &saved.Needs
	}
	m.Firewall, err = c.Firewall(ctx, container)
	return err
}

// beforeDump returns the options for a dump of the tree, whose current record is r.
func (c *saver) beforeDump(r records.Record, options engine.Options) engine.Options {
	if !r.Spec.IsContainer() {
		c.whole.programs.OwnRoot = r.Place.Root != ""
		c.whole.programs.FromInside = options.FromInside()
		options.External = driver.MergeExternal(options.External, c.whole.programs.Begin(resources.ProgramTree(r)))
	}
	return options
}

// complete sends the image or the programs that the images in dir need, and adds them and the setup to m.
func (c *saver) complete(ctx context.Context, dir *Dir, m *Manifest, out io.Writer) error {
	if c.Attached != nil { // after the freeze, so that no code is older than the data
		var err error
		if m.Attached, err = c.Attached(ctx); err != nil {
			return err
		}
	}
	m.Setup = c.whole.setup
	m.Contents = workerapi.Contents{Whole: true, FilesOnly: c.whyFilesOnly()}
	m.Links = c.whole.links
	m.Access = c.whole.access
	if c.Servers != nil {
		m.Servers = c.Servers()
	}
	if err := c.describeFirewall(ctx, m); err != nil {
		return err
	}
	m.Ports, _ = probe.ServedBy(append([]int{c.Record.Pid}, c.Record.Pids()...)) // a tree that has just ended has none
	if c.filesOnly {
		m.Pids = notedPids(c.Record)
	}
	if len(m.Links) > 0 {
		m.Format = linksFormat
	}
	if err := c.describeLocal(m); err != nil {
		return err
	}
	if m.Spec.IsContainer() {
		err := c.sendImage(ctx, out)
		m.Image = c.whole.image
		return err
	}
	steps, err := mirror.NewSteps(out, files.Programs)
	if err != nil {
		return err
	}
	if !c.filesOnly { // a start afresh runs the programs that its host has
		m.Programs, err = c.whole.programs.Send(ctx, files.Through(dir.File), steps)
	}
	switch {
	case errors.Is(err, programs.ErrNamespaces):
		m.Contents = workerapi.Contents{Lacks: "programs: " + err.Error()}
	case err != nil:
		return errs.Wrap(err, "save its programs")
	case m.Spec.Rootfs != "" && m.Spec.Rootfs != "/" && !m.HasRoot():
		m.Contents = workerapi.Contents{Lacks: "the other files of its root, " + m.Spec.Rootfs}
	}
	return steps.End()
}
