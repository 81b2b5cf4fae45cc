package service

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/snapshot"
)

// step is one thing a worker on a test host is told to do.
type step struct {
	Do        string               `json:"do"`
	Name      string               `json:"name,omitempty"`
	Names     []string             `json:"names,omitempty"` // of several workloads
	Spec      workload.Spec        `json:"spec,omitzero"`
	Epoch     migration.Epoch      `json:"epoch,omitempty"`
	Migration migration.ID         `json:"migration,omitempty"`
	Final     migration.FinalState `json:"final,omitempty"`
	Dir       string               `json:"dir,omitempty"`
	Signal    int                  `json:"signal,omitempty"`
	Grace     time.Duration        `json:"grace,omitempty"`
	Limit     time.Duration        `json:"limit,omitempty"` // of a stop without a grace
	Force     bool                 `json:"force,omitempty"`
	Keep      bool                 `json:"keep,omitempty"`
	Pid       int                  `json:"pid,omitempty"`
	Count     int                  `json:"count,omitempty"`
	Fails     string               `json:"fails,omitempty"`

	Drill workerapi.DrillRequest `json:"drill,omitzero"`
	Key   keyring.Secret         `json:"key,omitempty"` // of restore points
	Probe workerapi.ProbeRequest `json:"probe,omitzero"`
}

// outcome is what it says of it.
type outcome struct {
	Status   workload.Status            `json:"status,omitzero"`
	List     []workload.Status          `json:"list,omitempty"`
	Report   workerapi.CheckpointReport `json:"report,omitzero"`
	Logs     string                     `json:"logs,omitempty"`
	Pid      int                        `json:"pid,omitempty"`
	Alive    bool                       `json:"alive,omitempty"`
	Error    string                     `json:"error,omitempty"`
	Kind     string                     `json:"kind,omitempty"`
	Next     string                     `json:"next,omitempty"`
	Took     time.Duration              `json:"took,omitempty"`
	Inherits bool                       `json:"inherits,omitempty"`
	Aside    []string                   `json:"aside,omitempty"`
	Points   []workload.Points          `json:"points,omitempty"`
	Point    workerapi.Point            `json:"point,omitzero"`
	Kept     []workerapi.Point          `json:"kept,omitempty"` // one of each workload
	Drill    workerapi.DrillReport      `json:"drill,omitzero"`
	Probe    workerapi.ProbeReport      `json:"probe,omitzero"`
	Laps     map[string]float64         `json:"laps,omitempty"`
}

// Where steps leave what goes to the other host.
const (
	movedImages = "/var/tmp/moved/images"
	movedFiles  = "/var/tmp/moved/files"
)

// byHand is a worker that does one step and goes away, without a good-bye to its keepers.
func byHand(args []string) int {
	var s step
	if err := json.Unmarshal([]byte(args[0]), &s); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	ctx, cancel := context.WithTimeout(context.Background(), hosttest.Patience-10*time.Second) // to answer before the test gives up
	defer cancel()
	h, err := Open(ctx, Config{StateDir: "/var/lib/drover", RunDir: "/run/drover", Tracker: watching, Log: slog.New(slog.NewTextHandler(os.Stderr, nil))})
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	o, err := h.do(ctx, s)
	if err != nil {
		o.Error, o.Kind, o.Next = err.Error(), errs.KindOf(err).String(), errs.NextOf(err)
	}
	if err := json.NewEncoder(os.Stdout).Encode(o); err != nil {
		return 1
	}
	return 0
}

func (h *Host) do(ctx context.Context, s step) (o outcome, err error) {
	defer func(t time.Time) { o.Took = time.Since(t) }(time.Now())
	switch s.Do {
	case "start":
		o.Status, err = h.Start(ctx, s.Spec, s.Epoch)
	case "replace-keeper":
		err = h.service(s.Name).replaceKeeper(ctx, s.Pid, 0)
	case "list":
		o.List, err = h.Workloads(ctx)
	case "get":
		o.Status, err = h.Get(ctx, s.Name)
	case "await-exit":
		var e *Service
		if e, err = h.listed(s.Name); err == nil && e.exitChannel() != nil {
			<-e.exitChannel()
		}
		o.Status = e.Status()
	case "restart":
		h.stopLimit = s.Limit
		o.Status, err = h.Restart(ctx, s.Name, s.Grace)
	case "update":
		h.stopLimit = s.Limit
		o.Status, err = h.Update(ctx, s.Spec, s.Epoch, s.Grace)
	case "stop":
		h.stopLimit = s.Limit
		o.Status, err = h.Stop(ctx, s.Name, s.Signal, s.Grace)
	case "rm":
		err = h.Remove(ctx, s.Name, s.Force)
	case "continue":
		o.Status, err = h.Continue(ctx, s.Name, s.Epoch)
	case "superseded":
		err = h.Superseded(ctx, s.Name, s.Epoch)
		o.Status = h.service(s.Name).Status()
	case "withdraw":
		o.Status, err = h.Withdraw(ctx, s.Name, s.Epoch)
	case "rm-copy":
		err = h.RemoveCopy(ctx, s.Name, s.Epoch, s.Keep)
	case "logs":
		var b bytes.Buffer
		err = h.Logs(ctx, s.Name, workerapi.LogOptions{Stream: "stdout"}, &b)
		o.Logs = b.String()
	case "checkpoint":
		o.Report, err = h.Checkpoint(ctx, s.Name, s.Dir, s.Final)
	case "points":
		o.Points, o.Point, err = h.takePoints(ctx, s)
	case "points-together":
		o.Points, o.Kept, err = h.takeTogether(ctx, s)
	case "die-in-point":
		err = h.dieInPoint(ctx, s)
	case "pauses":
		o.Laps, err = h.measurePauses(ctx, s)
	case "drill":
		o.Drill, err = h.Drill(ctx, s.Name, s.Drill)
	case "probe":
		o.Probe, err = h.Probe(ctx, s.Name, s.Probe)
	case "leave-checkpoint":
		err = h.leaveCheckpoint(ctx, s)
	case "commit-checkpoint":
		err = h.commitCheckpoint(ctx, s)
	case "fix":
		o.Status, err = h.fix(ctx, s)
	case "restore":
		o.Status, err = h.Restore(ctx, s.Name, s.Dir, s.Final, s.Epoch, s.Key)
		if err == nil && s.Fails == "filler" {
			o.Status, err = h.stopFiller(ctx, s.Name)
		}
		if err == nil && s.Fails == "filling" {
			o.Status, err = h.killFiller(ctx, s.Name)
		}
	case "leave-restore", "leave-restored":
		err = h.leaveRestore(ctx, s)
	case "leave-unpacking":
		err = h.here.Store.Put(records.Record{Spec: s.Spec, Epoch: s.Epoch, State: workload.Starting, Boot: "an earlier one", Place: records.Place{Root: h.here.Store.Root(s.Spec.Name)}})
	case "set-aside":
		var all []workerapi.SetAside
		all, err = h.SetAside()
		for _, a := range all {
			o.Aside = append(o.Aside, a.Path)
		}
	case "hold":
		err = h.holdSource(ctx, s)
	case "hold-during-point":
		err = h.holdDuringPoint(ctx, s)
	case "undo-as-checkpoint":
		err = h.undoAsCheckpoint(ctx, s)
	case "commit", "abort":
		err = h.decideSource(ctx, s)
	case "recover":
		var l *Source
		if l, _, err = h.Find(ctx, s.Migration); err == nil && l.Hold() != nil {
			err = errors.New("a keeper that never held has a hold")
		}
		if err == nil {
			err = errors.Join(l.Thaw(ctx), l.Unfence(ctx), l.Return(ctx, s.Epoch))
		}
	case "receive":
		o.Pid, err = h.holdTarget(ctx, s)
	case "accept":
		o.Pid, err = h.acceptTarget(ctx, s)
	case "discard", "alive":
		var shell *Reservation
		if _, shell, err = h.Find(ctx, s.Migration); err != nil {
			break
		}
		if s.Do == "discard" {
			err = shell.Discard(ctx)
		} else {
			o.Alive, _, _ = shell.Alive()
		}
	default:
		err = errors.New("no such step: " + s.Do)
	}
	return o, err
}

// leaveCheckpoint takes a checkpoint as far as its hold.
func (h *Host) leaveCheckpoint(ctx context.Context, s step) error {
	e, err := h.listed(s.Name)
	if err != nil {
		return err
	}
	if err := os.Mkdir(s.Dir, 0o700); err != nil {
		return err
	}
	dir, err := os.Open(s.Dir)
	if err != nil {
		return err
	}
	opts, err := e.dumpOptions(ctx, e.Record())
	if err != nil {
		return err
	}
	k, err := h.here.Spawn(ctx, e.Record().Spec, e.Record().Place) // the last one may have died just now
	if err != nil {
		return err
	}
	_, err = k.Dump(ctx, engine.DumpRequest{Tree: e.Record().Tree(), Options: opts, FinalState: migration.Dead, Images: dir})
	return err
}

// commitCheckpoint takes a checkpoint as far as its final state, which nobody notes.
func (h *Host) commitCheckpoint(ctx context.Context, s step) error {
	e, err := h.listed(s.Name)
	if err != nil {
		return err
	}
	if _, err := e.acquireLock(ctx); err != nil { // and keeps it to its end
		return err
	}
	dir, err := snapshot.NewDir(s.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	c, options, err := e.beginCheckpoint(ctx, dir)
	if err != nil {
		return err
	}
	defer c.Close()
	hold, m, err := e.dumpCheckpoint(ctx, c, options, s.Final)
	if err != nil {
		return err
	}
	if _, _, err := c.Seal(ctx, m); err != nil {
		return err
	}
	_, err = snapshot.Commit(ctx, hold)
	return err
}

// leaveRestore takes a restore as far as its files; with Force the host goes down then, too, and with Keep it goes on to its hold.
func (h *Host) leaveRestore(ctx context.Context, s step) error {
	e := h.service(s.Name)
	if _, err := e.acquireLock(ctx); err != nil { // and keeps it to its end
		return err
	}
	dir, m, err := snapshot.Open(ctx, s.Dir, s.Key)
	if err != nil {
		return err
	}
	defer dir.Close()
	old := e.Record()
	r := records.Record{Spec: m.Spec, Epoch: s.Epoch, State: workload.Starting, Boot: h.boot, Options: m.Options, Restoring: &records.Restoring{Before: old}}
	if s.Force {
		r.Boot = "an earlier one"
	}
	r.Place.Volumes = old.Place.Volumes
	if err := h.here.Claim(&r); err != nil {
		return err
	}
	d := h.driver(r.Spec)
	x := snapshot.Restoration{Host: h.here, Driver: d, From: dir, Manifest: m}
	if s.Do == "leave-restored" { // the tree runs, and no record says so
		return x.Run(ctx, &r, &resources.Undo{}, s.Final)
	}
	if err := x.BringFiles(ctx, &r, &resources.Undo{}); err != nil || !s.Keep {
		return err
	}
	k, err := d.Target.Prepare(ctx, h.here, &r)
	if err != nil {
		return err
	}
	_, err = k.Restore(ctx, engine.RestoreRequest{Images: dir.File, Options: d.Target.Arrive(h.here, r).Options(), Cgroup: r.Place.Cgroup})
	return err
}

// fix takes away what is mounted at s.Dir, which is in the way of letting a tree go on, and waits until it does. The status is that of before.
func (h *Host) fix(ctx context.Context, s step) (workload.Status, error) {
	before, err := h.Get(ctx, s.Name)
	if err != nil {
		return before, err
	}
	if err := unix.Unmount(s.Dir, 0); err != nil {
		return before, err
	}
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for {
		if now, err := h.Get(ctx, s.Name); err != nil || now.Trouble == "" {
			return before, err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return before, ctx.Err()
		}
	}
}

// holdSource takes a source as far as its hold: files carried twice, as a round and the freeze do.
func (h *Host) holdSource(ctx context.Context, s step) error {
	l, err := h.Acquire(ctx, s.Name, s.Epoch, s.Migration)
	if err != nil {
		return err
	}
	var moved [][]byte // the passes
	sender := files.NewSender(h.log)
	defer sender.Close()
	carry := func(pass mirror.PassOptions) error {
		var out bytes.Buffer
		_, err := passOver(ctx, l, sender, pass, &out)
		moved = append(moved, out.Bytes())
		return err
	}
	if err := carry(mirror.PassOptions{When: mirror.Running}); err != nil {
		return err
	}
	running := time.Now()
	if err := errors.Join(os.RemoveAll(movedImages), os.MkdirAll(movedImages, 0o700)); err != nil {
		return err
	}
	dir, err := os.Open(movedImages)
	if err != nil {
		return err
	}
	asked := false
	_, err = l.Engine().Dump(ctx, engine.DumpRequest{
		Tree: l.Tree(), Options: l.Options(), Images: dir, FinalState: s.Final,
		AtFreeze: func(context.Context) error { asked = true; return nil },
	})
	if err == nil && !asked {
		err = errors.New("the dump did not ask at its freeze")
	}
	if err != nil {
		return err
	}
	if err := errors.Join(l.Freeze(ctx), l.Fence(ctx), carry(mirror.PassOptions{When: mirror.Still, Last: true, Since: running})); err != nil {
		return err
	}
	var b bytes.Buffer
	if err := gob.NewEncoder(&b).Encode(moved); err != nil {
		return err
	}
	return os.WriteFile(movedFiles, b.Bytes(), 0o600)
}

func (h *Host) decideSource(ctx context.Context, s step) error {
	l, _, err := h.Find(ctx, s.Migration)
	if err != nil {
		return err
	}
	if l.Hold() == nil {
		return errors.New("the keeper has no hold")
	}
	if s.Do == "abort" {
		if err := errors.Join(l.Hold().Abort(ctx), l.Thaw(ctx), l.Unfence(ctx)); err != nil {
			return err
		}
		return l.Return(ctx, s.Epoch)
	}
	if _, err := l.Hold().Commit(ctx); err != nil {
		return err
	}
	return l.Leave(ctx, s.Final)
}

func (h *Host) holdTarget(ctx context.Context, s step) (int, error) {
	shell, err := h.Reserve(ctx, workerapi.Inventory{Spec: s.Spec}, s.Epoch, s.Migration, nil)
	if err != nil {
		return 0, err
	}
	var moved [][]byte
	b, err := os.ReadFile(movedFiles)
	if err == nil {
		err = gob.NewDecoder(bytes.NewReader(b)).Decode(&moved)
	}
	if err != nil {
		return 0, err
	}
	for _, pass := range moved {
		if err := shell.Update(ctx, bytes.NewReader(pass)); err != nil {
			return 0, err
		}
	}
	if err := os.CopyFS(shell.Images(), os.DirFS(movedImages)); err != nil {
		return 0, err
	}
	req := engine.RestoreRequest{Options: shell.arrival.Options(), FinalState: s.Final}
	if req.Images, err = os.Open(shell.Images()); err != nil {
		return 0, err
	}
	hold, err := shell.Restore().Rebuild(ctx, req)
	if err != nil {
		return 0, err
	}
	return hold.Pid(), nil
}

func (h *Host) acceptTarget(ctx context.Context, s step) (int, error) {
	_, shell, err := h.Find(ctx, s.Migration)
	if err != nil {
		return 0, err
	}
	hold := shell.Hold()
	if hold == nil {
		return 0, errors.New("the keeper has no hold")
	}
	if _, err := hold.Commit(ctx); err != nil {
		return 0, err
	}
	return hold.Pid(), shell.Accept(ctx, hold.Pid(), s.Epoch, s.Final == migration.Stopped)
}

// passOver makes one pass over a source's files, as the capture of a move does.
func passOver(ctx context.Context, src *Source, with *files.Sender, pass mirror.PassOptions, out io.Writer) (mirror.Found, error) {
	dirs, err := src.dirsOfPass(ctx, pass.When)
	if err != nil {
		return mirror.Found{}, err
	}
	return with.Pass(ctx, dirs, src.writers, pass, out)
}
