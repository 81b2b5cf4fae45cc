package sessiontest

import (
	"context"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/model/migration"
	"drover/worker/internal/released"
	"drover/worker/internal/session/sessiontest"
)

// World is a set of hosts and every copy of a tree that ever existed on them.
type World struct{ live *sessiontest.World }

// NewWorld makes an empty world.
func NewWorld() *World { return &World{sessiontest.NewWorld()} }

// Host creates a host. dir holds the images of incoming trees.
func (w *World) Host(name, dir string) *Host {
	live := w.live.Host(name, dir)
	return &Host{released.HostOf(live), live}
}

// Fail makes the step of that name ("alpha:dump", "beta:restore", …) fail from now on; nil lets it succeed again. Steps
// lists the names of those that were done.
func (w *World) Fail(step string, err error) { w.live.Fail(step, err) }

// Need sets the options that dumps require from now on.
func (w *World) Need(o engine.Options) { w.live.Need(o) }

// Before calls f each time the step of that name is about to be done.
func (w *World) Before(step string, f func()) { w.live.Before(step, f) }

// Steps returns the names of the steps begun so far, in order.
func (w *World) Steps() []string { return w.live.Steps() }

// Wrong lists the safety violations so far.
func (w *World) Wrong() []string { return w.live.Wrong() }

// Running lists the hosts on which a copy of the workload can run.
func (w *World) Running(workload string) []string { return w.live.Running(workload) }

// Held lists the hosts on which a copy of the workload is frozen.
func (w *World) Held(workload string) []string { return w.live.Held(workload) }

// Living lists the hosts on which there is a copy of the workload, whatever it does.
func (w *World) Living(workload string) []string { return w.live.Living(workload) }

// trees lets Host embed the released interface without exporting a field.
type trees = released.Host

// Host implements tree.Host. It models the keepers and the kernel, so it survives a worker restart.
type Host struct {
	trees
	live *sessiontest.Host
}

// TakesWholeFiles makes the host behave like an older release, which accepts only whole files.
func (h *Host) TakesWholeFiles() { h.live.TakesWholeFiles() }

// Run starts a workload with a few pages of memory.
func (h *Host) Run(workload string, epoch migration.Epoch) *Copy { return h.live.Run(workload, epoch) }

// Copy returns the workload's copy on this host, or nil if there never was one.
func (h *Host) Copy(workload string) *Copy { return h.live.Copy(workload) }

// Files returns the files that arrived with the workload.
func (h *Host) Files(workload string) map[string]string { return h.live.Files(workload) }

// Epoch returns the workload's latest epoch on this host.
func (h *Host) Epoch(workload string) migration.Epoch { return h.live.Epoch(workload) }

// LoseHold kills the engine's process that holds the workload's tree, if one does.
func (h *Host) LoseHold(workload string) { h.live.LoseHold(workload) }

// LoseKeeper kills a workload's keeper. Its hold is lost, and the tree is not affected.
func (h *Host) LoseKeeper(workload string) { h.live.LoseKeeper(workload) }

// Crash kills the workload's tree and keeper, as a host failure would.
func (h *Host) Crash(workload string) { h.live.Crash(workload) }

// Busy reports whether a migration is using the workload's slot.
func (h *Host) Busy(workload string) bool { return h.live.Busy(workload) }

// Tracker creates a model tracker for session.Config. name is "model", "softdirty" or "wp".
func Tracker(ctx context.Context, name string, l released.SourceTree, dir string) (track.Tracker, error) {
	return sessiontest.Tracker(ctx, name, released.LiveSource(l), dir)
}
