package released

import (
	"context"
	"io"
	"time"

	"errors"

	"drover/engine"
	"drover/engine/track"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files"
	"drover/worker/internal/files/mirror"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/network/inflight"
	"drover/worker/internal/network/queue"
	"drover/worker/internal/tree"
)

// SourceOf returns the released view of a live tree. It undoes LiveSource.
func SourceOf(live tree.SourceTree) SourceTree {
	switch live := live.(type) {
	case nil:
		return nil
	case foreignSource:
		return live.SourceTree
	}
	if live.Container() == nil {
		return sourceView{live}
	}
	return fullSourceView{sourceView{live}}
}

// LiveSource adapts a released tree to the live interface. It undoes SourceOf.
func LiveSource(s SourceTree) tree.SourceTree {
	switch s := s.(type) {
	case nil:
		return nil
	case sourceView:
		return s.live
	case fullSourceView:
		return s.live
	}
	return foreignSource{s}
}

// LiveTracker adapts a function that makes trackers for released trees. It returns nil for nil.
func LiveTracker(
	f func(context.Context, string, SourceTree, string) (track.Tracker, error),
) func(context.Context, string, tree.SourceTree, string) (track.Tracker, error) {
	if f == nil {
		return nil
	}
	return func(ctx context.Context, name string, source tree.SourceTree, dir string) (track.Tracker, error) {
		return f(ctx, name, SourceOf(source), dir)
	}
}

// TrackerOf is the opposite of LiveTracker.
func TrackerOf(
	f func(context.Context, string, tree.SourceTree, string) (track.Tracker, error),
) func(context.Context, string, SourceTree, string) (track.Tracker, error) {
	if f == nil {
		return nil
	}
	return func(ctx context.Context, name string, source SourceTree, dir string) (track.Tracker, error) {
		return f(ctx, name, LiveSource(source), dir)
	}
}

// sourceView implements SourceTree and Mirrored, as the released model of a tree did.
type sourceView struct{ live tree.SourceTree }

func (v sourceView) Tree() engine.Tree { return v.live.Tree() }

func (v sourceView) Disarm(ctx context.Context) error { return v.live.Disarm(ctx) }

func (v sourceView) Return(ctx context.Context, epoch migration.Epoch) error {
	return v.live.Return(ctx, epoch)
}

func (v sourceView) Leave(ctx context.Context, final migration.FinalState) error {
	return v.live.Leave(ctx, final)
}

func (v sourceView) Engine() engine.Engine { return v.live.Process().Engine() }

func (v sourceView) Options() engine.Options { return v.live.Process().Options() }

func (v sourceView) Hold() engine.Hold { return v.live.Process().Hold() }

func (v sourceView) Freeze(ctx context.Context) error { return v.live.Process().Freeze(ctx) }

func (v sourceView) Thaw(ctx context.Context) error { return v.live.Process().Thaw(ctx) }

func (v sourceView) Throttle() (Throttle, error) { return v.live.Process().Throttle() }

func (v sourceView) Unthrottle(before string) error { return v.live.Process().Unthrottle(before) }

func (v sourceView) Memory() (Memory, error) { return v.live.Process().Memory() }

func (v sourceView) Fence(ctx context.Context) error { return v.live.Network().Fence(ctx) }

func (v sourceView) Unfence(ctx context.Context) error { return v.live.Network().Unfence(ctx) }

func (v sourceView) Carry(ctx context.Context, f func(files.CarriedFile, io.Reader) error) error {
	return v.live.Files().Carry(ctx, f)
}

func (v sourceView) Mirror(ctx context.Context, pass mirror.PassOptions, out io.Writer) (mirror.Found, error) {
	return v.live.Files().Mirror(ctx, pass, out)
}

func (v sourceView) Tmpfs() (changed bool, err error) { return v.live.Files().Tmpfs() }

// fullSourceView adds the other optional interfaces, which a real tree had.
type fullSourceView struct{ sourceView }

func (v fullSourceView) Paused() bool { return v.live.Paused() }

func (v fullSourceView) AddFound(ctx context.Context, dirs []string) error {
	return v.live.Files().AddFound(ctx, dirs)
}

func (v fullSourceView) Supply(ctx context.Context, w workerapi.Wanted) error {
	return v.live.Files().Supply(ctx, w)
}

func (v fullSourceView) Ask(ctx context.Context, reserve func(need int64) int64, conn io.ReadWriter) (bytes int64, err error) {
	return v.live.Files().Ask(ctx, reserve, conn)
}

func (v fullSourceView) Shut() Gate { return v.live.Network().Shut() }

func (v fullSourceView) Committed() error { return v.live.Network().Committed() }

func (v fullSourceView) TakeBack() error { return v.live.Network().TakeBack() }

func (v fullSourceView) SendImage(ctx context.Context, conn io.ReadWriter) (sent bool, err error) {
	return v.live.Container().SendImage(ctx, conn)
}

func (v fullSourceView) SendRecords(ctx context.Context, conn io.ReadWriter) error {
	return v.live.Container().SendRecords(ctx, conn)
}

func (v fullSourceView) Stop(ctx context.Context, grace time.Duration) error {
	return v.live.Program().Stop(ctx, grace)
}

func (v fullSourceView) Resume(ctx context.Context, epoch migration.Epoch) error {
	return v.live.Program().Resume(ctx, epoch)
}

// foreignSource implements tree.SourceTree and its parts with a released SourceTree. Where that lacks an optional
// interface, the step is skipped or refused, as it was in the release.
type foreignSource struct{ SourceTree }

// verdictAware is a SourceTree that acts on its verdict.
type verdictAware interface {
	Committed() error
	TakeBack() error
}

func (a foreignSource) Process() tree.SourceProcess          { return a }
func (a foreignSource) Files() tree.SourceFiles              { return a }
func (a foreignSource) Network() tree.SourceNetwork          { return a }
func (a foreignSource) Program() tree.SourceProgram          { return a }
func (a foreignSource) Throttle() (tree.Throttle, error)     { return a.SourceTree.Throttle() }
func (a foreignSource) Memory() (tree.Memory, error)         { return a.SourceTree.Memory() }
func (a foreignSource) ShutInSet(inflight.Bridged) tree.Gate { return a.Shut() }

func (foreignSource) HoldChecks(context.Context) {}

func (foreignSource) Refreeze(context.Context) (bool, error) { return false, nil }

func (a foreignSource) Container() tree.SourceContainer {
	impl, _ := a.SourceTree.(SourceContainer)
	return impl
}

func (a foreignSource) Features() (f tree.FileFeatures) {
	_, f.Changes = a.SourceTree.(Mirrored)
	_, f.Reuse = a.SourceTree.(Asker)
	_, f.Supply = a.SourceTree.(Supplier)
	return f
}

func (foreignSource) ShareVolumes(context.Context, *volumes.Common) error {
	return tree.ErrNoCommonVolumes
}

func (foreignSource) Divert(string) (tree.Diversion, error) {
	return nil, nil //nolint:nilnil // its packets cannot wait
}

func (foreignSource) Aborted() {}

func (foreignSource) Datagrams() queue.Datagrams { return queue.Datagrams{} }

func (a foreignSource) Paused() bool {
	if impl, ok := a.SourceTree.(interface{ Paused() bool }); ok {
		return impl.Paused()
	}
	return false
}

func (foreignSource) CheckNamed([]workload.Volume) error { return nil }

func (a foreignSource) AddFound(ctx context.Context, dirs []string) error {
	if impl, ok := a.SourceTree.(Extensible); ok {
		return impl.AddFound(ctx, dirs)
	}
	return nil
}

func (a foreignSource) Supply(ctx context.Context, w workerapi.Wanted) error {
	if impl, ok := a.SourceTree.(Supplier); ok {
		return impl.Supply(ctx, w)
	}
	return errors.ErrUnsupported
}

func (a foreignSource) Ask(ctx context.Context, reserve func(need int64) int64, conn io.ReadWriter) (bytes int64, err error) {
	if impl, ok := a.SourceTree.(Asker); ok {
		return impl.Ask(ctx, reserve, conn)
	}
	return 0, errors.ErrUnsupported
}

func (a foreignSource) Mirror(ctx context.Context, pass mirror.PassOptions, out io.Writer) (mirror.Found, error) {
	if impl, ok := a.SourceTree.(Mirrored); ok {
		return impl.Mirror(ctx, pass, out)
	}
	return mirror.Found{}, errors.ErrUnsupported
}

func (a foreignSource) Tmpfs() (changed bool, err error) {
	if impl, ok := a.SourceTree.(Mirrored); ok {
		return impl.Tmpfs()
	}
	return false, nil
}

func (a foreignSource) Shut() tree.Gate {
	if impl, ok := a.SourceTree.(Gated); ok {
		return impl.Shut()
	}
	return nil
}

func (a foreignSource) Committed() error {
	if impl, ok := a.SourceTree.(verdictAware); ok {
		return impl.Committed()
	}
	return nil
}

func (a foreignSource) TakeBack() error {
	if impl, ok := a.SourceTree.(verdictAware); ok {
		return impl.TakeBack()
	}
	return nil
}

func (a foreignSource) Stop(ctx context.Context, grace time.Duration) error {
	if impl, ok := a.SourceTree.(tree.SourceProgram); ok {
		return impl.Stop(ctx, grace)
	}
	return tree.ErrNotCold
}

func (a foreignSource) Resume(ctx context.Context, epoch migration.Epoch) error {
	if impl, ok := a.SourceTree.(tree.SourceProgram); ok {
		return impl.Resume(ctx, epoch)
	}
	return a.Return(ctx, epoch)
}

func (a foreignSource) Keep(ctx context.Context, _ string) error {
	if hold := a.Hold(); hold != nil { // the release cannot keep a hold
		if _, err := hold.Commit(ctx); err != nil {
			return err
		}
	}
	return a.Leave(ctx, migration.Dead)
}
