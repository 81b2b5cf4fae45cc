package sessiontest

import (
	"context"
	"errors"
	"io"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/volumes"
	"drover/worker/network/queue"
	"drover/worker/network/sockets"
	"drover/worker/tree"
)

func (l sourceTree) Process() tree.SourceProcess { return l }
func (l sourceTree) Files() tree.SourceFiles     { return l }
func (l sourceTree) Network() tree.SourceNetwork { return l }
func (l sourceTree) Program() tree.SourceProgram { return l }

func (s reservation) Process() tree.TargetProcess { return s }
func (s reservation) Filler() tree.Filler         { return s }
func (s reservation) Files() tree.TargetFiles     { return s }

// The rest of this file is what the model leaves out: cold moves, containers, connections, volumes and programs.

// AcquireCold implements tree.Host.
func (*Host) AcquireCold(context.Context, string, migration.Epoch, migration.ID) (tree.SourceTree, error) {
	return nil, tree.ErrNotCold
}

// Reclaimed implements tree.Host.
func (*Host) Reclaimed(context.Context, migration.ID, migration.Epoch) error { return nil }

func (sourceTree) Container() tree.SourceContainer                         { return nil }
func (sourceTree) Paused() bool                                            { return false }
func (sourceTree) CheckNamed([]workload.Volume) error                      { return nil }
func (sourceTree) AddFound(context.Context, []string) error                { return nil }
func (sourceTree) OfferLocal(context.Context, string, io.ReadWriter) error { return nil }

func (reservation) TakeLocal(context.Context, workerapi.Inventory, io.ReadWriter) error {
	return errors.ErrUnsupported
}

func (sourceTree) Supply(context.Context, workerapi.Wanted) error { return errors.ErrUnsupported }
func (sourceTree) Shut() tree.Gate                                { return nil }
func (sourceTree) ShutInSet(sockets.Bridged) tree.Gate            { return nil }
func (sourceTree) Divert(string) (tree.Diversion, error)          { return nil, nil } //nolint:nilnil // it has no packets
func (sourceTree) Datagrams() queue.Datagrams                     { return queue.Datagrams{} }
func (sourceTree) Committed() error                               { return nil }
func (sourceTree) Aborted()                                       {}
func (sourceTree) TakeBack() error                                { return nil }
func (sourceTree) Stop(context.Context, time.Duration) error      { return tree.ErrNotCold }

func (l sourceTree) Resume(ctx context.Context, epoch migration.Epoch) error {
	return l.Return(ctx, epoch)
}

func (sourceTree) ShareVolumes(context.Context, *volumes.Common) error {
	return tree.ErrNoCommonVolumes
}

func (sourceTree) Ask(context.Context, func(int64) int64, io.ReadWriter) (int64, error) {
	return 0, nil
}

func (reservation) Container() tree.TargetContainer { return nil }
func (reservation) Program() tree.TargetProgram     { return nil }
func (reservation) NetNS() string                   { return "" }
func (reservation) ExpectDatagrams(queue.Datagrams) {}

func (reservation) Bar(context.Context, []workerapi.Listener) error { return nil }
func (reservation) Unbar() error                                    { return nil }
func (reservation) Wanted() *workerapi.Wanted                       { return nil }
func (reservation) Tell(context.Context, io.ReadWriter) error       { return nil }
