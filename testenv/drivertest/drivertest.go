// Package drivertest holds a driver.Driver to its contract. It must run as root on a test host, in a program that is
// also `drover keeper`. Start with Run.
package drivertest

import (
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"

	"drover/engine"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// Run attaches a workload, removes it as if it had moved away, and prepares for its return. The spec has one private
// volume, which exists, unless it is a pod's. A tree that is to be adopted runs already, and so does a pod's replacement.
func Run(t *testing.T, d driver.Driver, s workload.Spec) {
	if err := s.Validate(); err != nil || !d.Drives(s) {
		t.Fatalf("it does not drive %+v: %v", s, err)
	}
	c := contract{T: t, d: d, h: newHost(t)}
	located, err := d.Lifecycle.Locate(t.Context(), c.h, s)
	r := c.attach(s)
	if err == nil && located != d.Inspector.Trees(r)[0] || err != nil && s.Traits().Supervised {
		t.Errorf("it located %+v (%v), and attached %+v", located, err, d.Inspector.Trees(r))
	}
	c.listsFiles(r)
	inv := c.describes(r)
	c.removes(r)

	r = records.Record{Spec: s, State: records.Reserved}
	c.must("Expect", d.Target.Expect(t.Context(), c.h, &r, inv))
	if files.Exists(string(c.h.KeeperDir(s.Name))) || r.Place.Cgroup == "" || len(r.Place.Volumes) != len(s.Volumes) {
		t.Errorf("Expect has started a keeper, or planned only %+v", r.Place)
	}
	c.must("receive its volume", c.h.ReceiveVolumes(&r, func() error { return nil }))
	for range 2 {
		k, err := d.Target.Prepare(t.Context(), c.h, &r)
		c.must("Prepare", err)
		_, err = k.Pid(t.Context())
		c.must("ask its keeper", err)
	}
	c.listsFiles(r)
	if o := d.Target.Arrive(c.h, r).Options(); (o.Root != "") != s.Traits().Sandboxed {
		t.Errorf("it restores into the root %q", o.Root)
	}
	c.removes(r)
}

type contract struct {
	*testing.T
	d driver.Driver
	h *resources.Host
}

func newHost(t *testing.T) *resources.Host {
	stored, err := records.OpenStore(t.TempDir())
	mount, unmounted := cgroup.Mount()
	run := "/run/drivertest"
	if err := errors.Join(err, unmounted, os.MkdirAll(run+"/keepers", 0o700)); err != nil {
		t.Fatal(err)
	}
	return &resources.Host{
		Store: stored, Asides: resources.NewAsides(stored.Dir()), Roots: resources.NewRootCache(stored.Dir(), slog.Default()),
		RunDir: run, Mount: mount, Log: slog.Default(), Hidden: []string{run}, Peers: &resources.Peers{},
	}
}

func (c contract) must(what string, err error) {
	c.Helper()
	if err != nil {
		c.Fatalf("%s: %v", what, err)
	}
}

// attach returns the record as a restarted worker reads it: a driver may keep nothing else.
func (c contract) attach(s workload.Spec) records.Record {
	r := records.Record{Spec: s, State: workload.Starting}
	c.must("Attach", c.d.Lifecycle.Attach(c.Context(), c.h, &r, &resources.Undo{}))
	c.must("save", c.h.Store.Put(r))
	stored, err := records.OpenStore(c.h.Store.Dir())
	c.must("read the records", err)
	r = stored.Get(s.Name)
	watched, err := c.h.Keeper(s.Name).State(c.Context())
	if r.State != workload.Running || err != nil || watched.Pid != r.Pid || !resources.SameProcess(r.Pid, r.Birth) {
		c.Fatalf("it is %s with pid %d, and its keeper has %+v: %v", r.State, r.Pid, watched, err)
	}
	trees := c.d.Inspector.Trees(r)
	if len(trees) == 0 || trees[0].Pid != r.Pid {
		c.Fatalf("its trees are %+v", trees)
	}
	for _, tree := range trees {
		if pids, err := cgroup.Group(tree.Cgroup).Pids(); !slices.Contains(pids, tree.Pid) {
			c.Errorf("%+v is not in its cgroup: %v", tree, err)
		}
	}
	return r
}

func (c contract) listsFiles(r records.Record) {
	list := c.d.Inspector.Files(c.h, r)
	all, err := list.Open()
	files.CloseAll(all)
	c.must("open its files", err)
	volume, _ := list.Find(0)
	if _, hasOutput := list.Find(files.Output); volume.Host != strings.Join(r.Spec.Carried(), "") || hasOutput != r.Spec.Traits().OwnOutput {
		c.Errorf("its files are %+v", list)
	}
}

// describes checks what a dump asks, and returns what a target needs to know.
func (c contract) describes(r records.Record) workerapi.Inventory {
	ctx, traits, inv := c.Context(), r.Spec.Traits(), workerapi.Inventory{Workload: r.Spec.Name, Spec: r.Spec}
	c.must("Refresh", errors.Join(c.d.Source.Refresh(ctx, &r), c.d.Source.Refresh(ctx, &r)))
	external, err := c.d.Source.External(ctx, c.h, r)
	c.must("External", err)
	if traits.OwnTmpfs {
		mounts, err := c.d.Inspector.Tmpfs(r, engine.Options{External: external})
		if err != nil || len(mounts) == 0 {
			c.Errorf("it has no tmpfs: %v", err)
		}
		for _, m := range mounts {
			m.Dir.Close()
		}
	}
	report, err := c.d.Inspector.Examine(ctx, workload.Status{Spec: r.Spec, Pid: r.Pid, Cgroup: r.Place.Cgroup})
	if c.must("Examine", err); (report != nil) != r.Spec.IsContainer() {
		c.Fatalf("its manager reports %+v", report)
	}
	if report != nil {
		inv.Container = &report.Needs
	}
	if (r.Service.Name != "") != traits.Supervised {
		c.Errorf("its service is %+v", r.Service)
	}
	return inv
}

func (c contract) removes(r records.Record) {
	for range 2 {
		c.must("Remove", c.d.Lifecycle.Remove(c.Context(), c.h, r, resources.MoveAway))
	}
	if r.Pid != 0 && !resources.GonePid(r.Pid) || files.Exists(string(c.h.KeeperDir(r.Spec.Name))) || files.Exists(c.h.Store.Output(r.Spec.Name)) {
		c.Error("its tree, its keeper or its output is left")
	}
	for _, dir := range r.Spec.Carried() {
		_, isKept := resources.OutdatedOn(c.h).Latest(dir)
		if !isKept && !files.Exists(dir) {
			c.Errorf("the directory %s that the host had is gone", dir)
		}
	}
}
