package process

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"

	"drover/engine"
	"drover/internal/durable"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/keeper"
	"drover/worker/keeper/pid1"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// CRIU cannot rebuild the sandbox of a hardened service (PrivateTmp=, ProtectSystem= and so on). So the target's
// systemd starts the unit with a placeholder, an idle process, and the tree is restored into the placeholder's
// namespaces; see package supervisor. The sandbox's private directories are copied with the tree.

// privateDirs lists the directories that the sandbox of a process has for itself.
func privateDirs(pid int) (all files.List) {
	if pid == 0 {
		return nil
	}
	s := driver.SandboxOf(pid)
	for i, dir := range driver.PrivateDirs {
		if s.HasOwn(dir) {
			all = append(all, files.Dir{Number: files.Tmp + i, Inside: dir, Host: s.Reach(dir)})
		}
	}
	return all
}

// startPlaceholder has systemd start the placeholder of r's service. It then moves the placeholder out of the unit's cgroup,
// which must contain only the tree.
func startPlaceholder(ctx context.Context, h *resources.Host, r *records.Record) (err error) {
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

// restoreIntoSandbox returns the hook that makes the engine restore the tree into the namespaces of r's placeholder.
func restoreIntoSandbox(r records.Record) hooks.Restore {
	var pidfd *os.File
	return hooks.Restore{
		Name: hooks.Sandbox,
		Before: func(_ context.Context, req *engine.RestoreRequest) (err error) {
			if pidfd, err = r.Service.OpenSeat(r.Place.Placeholder); err != nil {
				return err
			}
			inherit := map[string]*os.File{engine.Seat: pidfd}
			maps.Copy(inherit, req.Inherit)
			req.Inherit = inherit
			return nil
		},
		Cleanup: func(error) { pidfd.Close() },
	}
}
