package fakeimages

import (
	"context"

	"drover/engine"
)

// Engine simulates the trees of one host. It is not safe for concurrent use.
type Engine struct {
	trees map[int]*tree // by the root's pid on the host
}

// New returns a host without trees.
func New() *Engine { return &Engine{trees: map[int]*tree{}} }

// Dump writes all images of a tree. Unlike engine.Engine.Dump, it does not hold the tree.
func (e *Engine) Dump(ctx context.Context, req engine.DumpRequest) (engine.Stats, error) {
	tr := e.trees[req.Tree.Pid]
	stats, err := tr.writeMemory(ctx, req.Images, req.Pages)
	if err != nil {
		return stats, err
	}
	return stats, tr.writeRest(req.Images)
}
