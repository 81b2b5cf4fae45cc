package main

import (
	"context"
	"io"

	"drover/client"
	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// followLogs streams a workload's output to w until the workload has ended. If the coordinator is lost, it resumes at
// the same position with another.
func (a *app) followLogs(ctx context.Context, c *cluster, name string, opts workerapi.LogOptions, w io.Writer) error {
	opts.Pieces = true
	placed := false // so that another coordinator can go on
	var refused error
	poll := func(from api.Coordinator, f func(followed) error) error {
		err := from.Logs(ctx, name, opts, &workerapi.PieceReader{Got: func(p workerapi.Piece) error { return f(followed{Piece: p}) }})
		if err != nil && placed {
			return err
		}
		refused = err
		return f(followed{last: true})
	}
	err := client.Watch(ctx, a.watcher(c), poll, func(p followed) bool { return p.last }, func(p followed) error {
		switch {
		case p.last:
			return nil
		case p.Stream == "":
			a.Say("%s", p.Data)
			return nil
		}
		if placed = p.At >= 0; placed {
			if opts.From == nil {
				opts.From = map[string]int64{}
			}
			opts.From[p.Stream] = p.At + int64(len(p.Data))
		}
		_, err := w.Write(p.Data)
		return err
	})
	if err != nil {
		return err
	}
	return refused
}

// followed is a piece of output, or the end of the stream.
type followed struct {
	workerapi.Piece
	last bool
}
