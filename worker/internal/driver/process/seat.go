package process

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"

	"drover/engine"
	"drover/internal/durable"
	"drover/worker/internal/files"
	"drover/worker/internal/keeper"
	"drover/worker/internal/keeper/pid1"
	"drover/worker/internal/state/records"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/sandbox"
)

// The tree of a hardened service is restored into a sandbox that the target's systemd makes for a seat; see package
// supervisor. Its private directories go with it.

// privateDirs lists the directories that the sandbox of a process has for itself.
func privateDirs(pid int) (all files.List) {
	if pid == 0 {
		return nil
	}
	s := sandbox.Of(pid)
	for i, dir := range sandbox.Private {
		if s.HasOwn(dir) {
			all = append(all, files.Dir{Number: files.Tmp + i, Inside: dir, Host: s.Reach(dir)})
		}
	}
	return all
}

// makeSeat has systemd start the seat of r's service. It then leaves the unit's cgroup, which is to have only the tree.
func makeSeat(ctx context.Context, h *resources.Host, r *records.Record) (err error) {
	program := filepath.Join(h.Store.Home(r.Spec.Name), "seat")
	if err := errors.Join(os.MkdirAll(filepath.Dir(program), 0o700), durable.ReplaceShared(program, pid1.Program(), 0o755)); err != nil {
		return err
	}
	defer os.Remove(program)
	if r.Place.Placeholder, err = r.Service.Seat(ctx, program); err != nil {
		return err
	}
	return cgroup.For(h.Mount, keeper.Group).Move(r.Place.Placeholder)
}

// seater is an engine that restores into the sandbox of a record's seat.
type seater struct {
	engine.Engine
	r records.Record
}

// Restore implements engine.Engine.
func (s seater) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	seat, err := s.r.Service.OpenSeat(s.r.Place.Placeholder)
	if err != nil {
		return nil, err
	}
	defer seat.Close()
	given := map[string]*os.File{engine.Seat: seat}
	maps.Copy(given, req.Inherit)
	req.Inherit = given
	return s.Engine.Restore(ctx, req)
}
