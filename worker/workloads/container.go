package workloads

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http/httputil"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/workload"
	workerapi "drover/worker/api"
	"drover/worker/cgroup"
	"drover/worker/container"
	"drover/worker/container/standin"
	"drover/worker/mirror"
	"drover/worker/network"
	"drover/worker/stat"
	"drover/worker/supervisor"
	"drover/worker/tmpfs"
	"drover/worker/tree"
)

// A container is an adopted tree whose place has a container.Container. This file adopts it and lends it;
// container_target.go receives it.

var _ tree.SourceContainer = (*lent)(nil)

// Numbers of a container's writable layer and of its log among a tree's volumes.
const (
	layerVolume = rootVolume + 1
	logVolume   = rootVolume + 2
)

// flowsImage lies among the images, and lists the connections to the container's published ports.
const flowsImage = "drover-flows.img"

func managerOf(s workload.Spec) container.Manager {
	name, _ := s.Container()
	return container.For(name)
}

func containerService(s workload.Spec, c *workerapi.Container) supervisor.Service {
	manager, _ := s.Container()
	return supervisor.Service{Manager: manager, Name: c.ID, Unit: c.Unit.Name}
}

func (h *Host) standIn(name string) standin.Dir {
	return standin.Dir(filepath.Join(h.cfg.RunDir, "stand-in-"+name))
}

// adoptContainer takes a running container under a keeper's watch. It refuses one that could not move.
func (h *Host) adoptContainer(ctx context.Context, r *record, u *undo) error {
	_, name := r.Spec.Container()
	c, err := managerOf(r.Spec).Inspect(ctx, name)
	if err != nil {
		return err
	}
	report, err := supervisor.ExamineContainer(ctx, c.ID, r.Spec)
	if err != nil {
		return err
	}
	if err := container.Refusal(report.Remarks); err != nil {
		return err
	}
	ps, err := readProcesses()
	if err != nil {
		return err
	}
	if err := h.mayAdopt(c.Pid, ps); err != nil {
		return err
	}
	dirs, err := ownVolumes(r.Spec, r.Place)
	if err != nil {
		return err
	}
	c.Unit = report.Needs.Unit
	r.Service = service{Service: containerService(r.Spec, &report.Needs)}
	r.Place = place{Cgroup: filepath.Join(h.mount, report.Needs.Cgroup), Foreign: true, Volumes: dirs, Container: &c}
	return h.watchAdopted(ctx, r, u, c.Pid)
}

// inspectContainer refreshes r's container details, if r is a container. It fails if the manager has another process
// for that container.
func (r *record) inspectContainer(ctx context.Context) error {
	was := r.Place.Container
	if was == nil {
		return nil
	}
	c, err := managerOf(r.Spec).Inspect(ctx, was.ID)
	if err != nil {
		return err
	}
	if c.Pid != r.Pid {
		return errs.New(errs.Conflict, "%s does not know process %d as container %.12s", r.Service.Manager, r.Pid, c.ID)
	}
	c.Store, c.Made, c.Unit = was.Store, was.Made, was.Unit
	r.Place.Container = &c
	return nil
}

// barContainer prevents manual starts of r's container, if it has one, until its service is given back.
func (r record) barContainer() error {
	if r.Place.Container == nil {
		return nil
	}
	if err := managerOf(r.Spec).Bar(*r.Place.Container); err != nil {
		return errs.New(errs.Failed, "keep container %.12s from being started: %w", r.Place.Container.ID, err)
	}
	return nil
}

// containerFiles opens the writable layer and the log. The caller closes them, even after an error.
func containerFiles(c *container.Container) (all []mirror.Volume, err error) {
	dir, err := os.Open(c.Layer)
	if err != nil {
		return nil, err
	}
	all = append(all, mirror.Volume{Number: layerVolume, Dir: dir, Skip: nothing, About: mirror.Layer})
	if c.Log == "" {
		return all, nil
	}
	if dir, err = os.Open(filepath.Dir(c.Log)); err != nil {
		return all, err
	}
	return append(all, mirror.Volume{Number: logVolume, Dir: dir, Skip: func(path string) bool { return path != filepath.Base(c.Log) }}), nil
}

// ownTmpfs opens the tmpfs mounts that move with the tree. For a container that includes /dev/shm, but not mounts that
// only mask a directory.
func (l *lent) ownTmpfs(pids []int) ([]tmpfs.Opened, error) {
	c := l.rec.Place.Container
	if c == nil {
		return tmpfs.Own(l.rec.Pid, pids)
	}
	all, err := tmpfs.Own(l.rec.Pid, pids, c.Shm)
	return slices.DeleteFunc(all, func(o tmpfs.Opened) bool {
		hides := slices.ContainsFunc(l.opts.External, func(e string) bool { return strings.HasPrefix(e, "mnt["+o.Inside+"]:") })
		if hides {
			o.Dir.Close()
		}
		return hides
	}), err
}

// containerDumper is an engine whose dumps also save a container's forwarded connections, and fail if a process would
// be left behind.
type containerDumper struct {
	engine.Engine
	rec record
}

// Dump implements engine.Engine.
func (d containerDumper) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	alsoAtFreeze(&req, func() error { return errors.Join(d.saveFlows(req.Images), noSessions(req.Tree)) })
	return d.Engine.Dump(ctx, req)
}

func (d containerDumper) saveFlows(images *os.File) (err error) {
	var flows []network.Flow
	if d.rec.Spec.Address != "" && d.rec.Place.Container.NetNS() != "" {
		if flows, err = network.Flows(prefix(d.rec.Spec).Addr()); err != nil {
			return err
		}
	}
	b, err := json.Marshal(slices.DeleteFunc(flows, network.Flow.Over))
	return errors.Join(err, os.WriteFile(filepath.Join(through(images), flowsImage), b, 0o600))
}

// noSessions refuses a container with a process that was started from outside: it would die with the source.
func noSessions(t engine.Tree) error {
	pids, err := cgroup.Group(t.Cgroup).Pids()
	for _, pid := range pids {
		if p, err := stat.Read(pid); err == nil && pid != t.Pid && !slices.Contains(pids, p.Parent) {
			return errs.New(errs.Conflict, "process %d (%s) is an exec session or a health check: %w", pid, p.Comm, engine.ErrMoment).
				WithNext("try again when it has ended")
		}
	}
	return err
}

// SendImage implements tree.SourceContainer.
func (l *lent) SendImage(ctx context.Context, conn io.ReadWriter) (sent bool, err error) {
	answers := newAnswers(conn)
	if lacks, err := answers.next(); err != nil || !lacks {
		return false, err
	}
	buffer := bufio.NewWriterSize(conn, 256<<10)
	chunks := httputil.NewChunkedWriter(buffer)
	if err := managerOf(l.rec.Spec).SaveImage(ctx, l.rec.Place.Container.Image, chunks); err != nil {
		return false, err
	}
	if err = errors.Join(chunks.Close(), buffer.Flush()); err == nil {
		_, err = answers.next()
	}
	return err == nil, err
}

// SendRecords implements tree.SourceContainer.
func (l *lent) SendRecords(ctx context.Context, conn io.ReadWriter) error {
	dir := l.h.standIn(l.e.name) // kept as long as the tree: a leftover runtime must not find the real CRIU
	if err := dir.Make(l.h.cfg.CRIU); err != nil {
		return err
	}
	records, err := managerOf(l.rec.Spec).Export(ctx, *l.rec.Place.Container, dir)
	if err == nil {
		records.Unit, err = l.rec.Service.UnitFiles(ctx)
	}
	if err != nil {
		return err
	}
	if err = json.NewEncoder(conn).Encode(records); err == nil {
		_, err = newAnswers(conn).next()
	}
	return err
}

// containerAnswer is the target's reply to SendImage and SendRecords.
type containerAnswer struct {
	Lacks bool   `json:"lacks,omitempty"` // the target lacks the image
	Error string `json:"error,omitempty"`
	Next  string `json:"next,omitempty"`
}

// answerSource sends a containerAnswer and returns err.
func answerSource(conn io.Writer, lacks bool, err error) error {
	a := containerAnswer{Lacks: lacks}
	if err != nil {
		a.Error, a.Next = err.Error(), errs.NextOf(err)
	}
	return errors.Join(err, json.NewEncoder(conn).Encode(a))
}

type answers struct{ in *json.Decoder }

func newAnswers(conn io.Reader) answers {
	return answers{json.NewDecoder(io.LimitReader(conn, 64<<10))}
}

func (all answers) next() (lacks bool, err error) {
	var a containerAnswer
	if err := all.in.Decode(&a); err != nil {
		return false, errs.New(errs.Unavailable, "the target has not answered: %w", err)
	}
	if a.Error != "" {
		return false, errs.New(errs.Failed, "%s", a.Error).WithNext("%s", a.Next)
	}
	return a.Lacks, nil
}

// tearDownContainer removes what drover created for a dead container. If the workload has moved away, it removes the
// container too.
func (h *Host) tearDownContainer(ctx context.Context, s workload.Spec, p place, files fate) error {
	if files == moveAway {
		if err := managerOf(s).Remove(ctx, *p.Container, h.standIn(s.Name)); err != nil {
			return err
		}
		if p.Cgroup != "" { // a runtime whose restore has failed leaves it
			if err := cgroup.Group(p.Cgroup).Remove(ctx); err != nil {
				return err
			}
		}
		if unit := p.Container.Unit.Cgroup; unit != "" { // systemd removes only one that it has taken over
			soon, cancel := context.WithTimeout(ctx, endTime/4)
			defer cancel()
			_ = cgroup.Group(h.mount + unit).Remove(soon) // what stays in it is not the container's
		}
	}
	if files != keepFiles {
		if err := os.RemoveAll(h.unitNote(s.Name)); err != nil {
			return err
		}
	}
	return errors.Join(p.Container.RemoveStaging(), os.RemoveAll(string(h.standIn(s.Name))))
}

// inCgroup reports whether a process is in that cgroup.
func (h *Host) inCgroup(pid int, group string) bool {
	path, err := cgroup.Of(strconv.Itoa(pid))
	return err == nil && filepath.Join(h.mount, path) == group
}
