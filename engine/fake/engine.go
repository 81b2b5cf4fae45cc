package fake

import (
	"context"
	"fmt"

	"drover/engine"
)

// Config describes the simulated kernel.
type Config struct {
	SoftDirty bool
}

// Engine simulates the trees of one host. It is not safe for concurrent use.
type Engine struct {
	cfg   Config
	trees map[int]*tree // by the root's pid on the host
}

// New returns a host without trees.
func New(cfg Config) *Engine { return &Engine{cfg: cfg, trees: map[int]*tree{}} }

// PreDump writes a tree's memory and clears its soft-dirty bits, like engine.Engine.PreDump.
func (e *Engine) PreDump(ctx context.Context, req engine.PreDumpRequest) (engine.Stats, error) {
	if !e.cfg.SoftDirty {
		return engine.Stats{}, fmt.Errorf("pre-dump pid %d: %w", req.Tree.Pid, engine.ErrNoTracking)
	}
	tr := e.trees[req.Tree.Pid]
	defer clear(tr.dirty) // also after a failure, as with CRIU
	return tr.writeMemory(ctx, req.Images, req.Pages, req.Parent)
}

// Dump writes all images of a tree. Unlike engine.Engine.Dump, it does not hold the tree.
func (e *Engine) Dump(ctx context.Context, req engine.DumpRequest) (engine.Stats, error) {
	tr := e.trees[req.Tree.Pid]
	stats, err := tr.writeMemory(ctx, req.Images, req.Pages, req.Parent)
	if err != nil {
		return stats, err
	}
	return stats, tr.writeRest(req.Images)
}
