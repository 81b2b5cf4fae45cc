package service

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/attached"
	"drover/worker/driver/drill"
	"drover/worker/driver/supervisor"
	"drover/worker/files/local"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/snapshot"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/pids"
)

// A rehearsal shows that the next start of a set's units would work on this host; see drill.Machine. It has its directories
// among those of drills, so the next worker removes what a dead one has left.

// rehearsal is what the members bring to one drill.Machine.
type rehearsal struct {
	dir    string
	names  []string
	layout drill.Layout
	writes []func(view string)
	units  []drill.Unit
	of     []int // for each unit, the index of its member
}

// Rehearse implements workerapi.Calls. The caller keeps the points unchanged.
func (h *Host) Rehearse(ctx context.Context, req workerapi.RehearsalRequest) (all []workerapi.Rehearsal, err error) {
	id := newDrillID()
	re := rehearsal{dir: h.drillState(id), layout: drill.Layout{Dir: h.drillRun(id), Volumes: map[string]string{}}}
	defer func() { err = errors.Join(err, h.removeDrill(context.WithoutCancel(ctx), id)) }()
	if err := errors.Join(os.MkdirAll(re.dir, 0o700), os.MkdirAll(re.layout.Dir, 0o700)); err != nil {
		return nil, err
	}
	for _, m := range req.Members {
		re.names = append(re.names, m.Name)
	}
	all = make([]workerapi.Rehearsal, len(req.Members))
	for i, m := range req.Members {
		if all[i], err = h.addMember(ctx, &re, i, m); err != nil {
			return nil, errs.Wrap(err, "bring the files of %s", m.Name)
		}
	}
	if len(re.units) == 0 {
		return all, nil
	}
	results, err := h.runRehearsal(ctx, re, cgroup.For(h.here.Mount, id))
	for i, r := range results {
		all[re.of[i]] = r
	}
	return all, err
}

// addMember adds a member's files and unit to a rehearsal. It returns the member's result if there is nothing to start.
func (h *Host) addMember(ctx context.Context, re *rehearsal, index int, member workerapi.MemberRehearsal) (none workerapi.Rehearsal, _ error) {
	dir, m, err := snapshot.Open(ctx, member.Dir, member.Key)
	if err != nil {
		return none, err
	}
	defer dir.Close()
	if err := m.IsOf(member.Name, "restore point "+member.Dir); err != nil {
		return none, err
	}
	if m.Unit == "" {
		return workerapi.Rehearsal{Skipped: "it has no unit"}, nil
	}
	if !supervisor.Booted() {
		return workerapi.Rehearsal{Unit: m.Unit, Error: "this host does not run systemd"}, nil
	}
	spare := filepath.Join(re.dir, strconv.Itoa(index))
	copies, err := dir.Volumes(ctx, m, spare, func(path string) bool { // that it has in common with another member
		return slices.ContainsFunc(slices.Collect(maps.Keys(re.layout.Volumes)), func(outer string) bool { return mounts.Below(outer, path) })
	})
	if err != nil {
		return none, err
	}
	stored := local.Stored{Outline: m.LocalOutline(), Links: m.Links, Open: dir.OpenLocal}
	writeLocal, err := h.local.ForDrill(ctx, m.Spec, re.names, stored, filepath.Join(spare, "local"))
	if err != nil {
		return none, err
	}
	_ = pids.RemoveStale(slices.Collect(maps.Values(copies)), dir.NotedPids(m), nil) // as a recovery does; the start shows whether one is in the way
	ports, err := dir.Ports(m)
	maps.Copy(re.layout.Volumes, copies)
	re.layout.Links = append(re.layout.Links, volumes.LackingLinks(m.Links, m.Spec)...)
	accounts := attached.SavedAccounts(m.Attached)
	writeUnit := func(view string) { supervisor.Systemd(m.Unit).WriteOwnFilesInto(view, m.Setup.UnitFiles) }
	re.writes = append(re.writes, func(view string) { accounts.WriteInto(view) }, writeLocal, attached.StartFiles(m.Attached).WriteInto, writeUnit)
	re.units = append(re.units, drill.Unit{Name: m.Unit, Address: m.Spec.Address, Ports: ports, Within: member.Within})
	re.of = append(re.of, index)
	return none, err
}

// runRehearsal starts a rehearsal's units in a Machine, and ends that.
func (h *Host) runRehearsal(ctx context.Context, re rehearsal, group cgroup.Group) (all []workerapi.Rehearsal, err error) {
	if re.layout.Mounted, err = h.here.Sees(workload.Spec{Kind: workload.Run, Tmp: workload.Hosts}); err != nil {
		return nil, err
	}
	re.layout.Write = func(view string) {
		for _, write := range re.writes {
			write(view)
		}
	}
	machine, err := drill.Boot(group, re.layout)
	if err != nil {
		return nil, err
	}
	all, err = machine.Rehearse(ctx, re.units, h.cfg.Listening)
	if said := machine.End(); err != nil && said != "" {
		err = errs.New(errs.KindOf(err), "%w; %.300s", err, said)
	}
	return all, err
}

// SendFiles implements workerapi.Calls.
func (h *Host) SendFiles(ctx context.Context, name string, send func([]byte) error) error {
	st, err := h.Get(ctx, name)
	if err != nil {
		return err
	}
	ports, err := h.prober(st).Ports()
	if err != nil {
		return err
	}
	out := bufio.NewWriterSize(pieces(send), pieceSize)
	return cmp.Or(h.sendFiles(ctx, name, ports, out), out.Flush())
}

// pieces is a writer that sends at most pieceSize bytes at a time.
type pieces func([]byte) error

const pieceSize = 128 << 10

func (send pieces) Write(b []byte) (int, error) {
	for piece := range slices.Chunk(b, pieceSize) {
		if err := send(piece); err != nil {
			return 0, err
		}
	}
	return len(b), nil
}

// StageFiles implements workerapi.Calls.
func (h *Host) StageFiles(context.Context) (io.ReadWriteCloser, error) {
	id := newDrillID()
	if err := os.MkdirAll(h.drillState(id), 0o700); err != nil {
		return nil, err
	}
	theirs, ours := net.Pipe()
	h.here.Go(func(ctx context.Context) {
		defer ours.Close()
		defer context.AfterFunc(ctx, func() { ours.Close() })()
		answer := workerapi.Staged{Dir: filepath.Join(h.drillState(id), "staged")}
		if err := snapshot.StageFiles(ctx, ours, answer.Dir); err != nil {
			answer = workerapi.Staged{Error: err.Error()}
		}
		go func() { _ = json.NewEncoder(ours).Encode(answer) }() // the caller may still be writing, or have gone
		_, _ = io.Copy(io.Discard, ours)                         // until it closes the stream
		if err := h.removeDrill(context.WithoutCancel(ctx), id); err != nil {
			h.here.Log.Error("cannot remove a rehearsal's files; the next worker retries", "drill", id, "error", err)
		}
	})
	return theirs, nil
}
