package criu

import (
	"context"
	"slices"

	"drover/engine/track/inject"
	"drover/internal/errs"
	"drover/internal/linux/image"
)

// disarm repairs the held tree's one-shot epoll entries; see carry.Disarm. The tree must have its connections.
func (r *restore) disarm(ctx context.Context) (err error) {
	if r.engine.injector == nil || !inject.Supported {
		return nil
	}
	defer func() { err = errs.WrapAs(errs.Failed, err, "restore: set the state of its epoll files") }()
	byPid, err := r.firedEpolls()
	if err != nil || len(byPid) == 0 {
		return err
	}
	injector, err := r.engine.startInjector()
	if err != nil {
		return err
	}
	defer injector.Close()
	pids := pidsOf(r.pid)
	for inner, epolls := range byPid {
		if err := injector.Disarm(ctx, pids[inner], epolls); err != nil {
			return err
		}
	}
	return nil
}

// firedEpolls returns the epoll files with an entry that has fired, by the pids of the images.
func (r *restore) firedEpolls() (map[int][]image.Epoll, error) {
	byPid := map[int][]image.Epoll{}
	if len(r.repairs.Epolls) > 0 {
		files, err := image.Descriptors(r.repairs.images)
		if err != nil {
			return nil, err
		}
		for _, e := range r.repairs.Epolls {
			if d, isOpen := files[e.ID]; isOpen {
				byPid[d.Pid] = append(byPid[d.Pid], image.Epoll{FD: d.FD, Watches: e.Watches})
			}
		}
	}
	if r.carried.list == nil {
		return byPid, nil
	}
	carried, err := r.carried.list()
	for _, t := range carried.Tables {
		for _, e := range t.Epolls {
			if slices.ContainsFunc(e.Watches, image.Watch.HasFired) {
				byPid[t.Pid] = append(byPid[t.Pid], e)
			}
		}
	}
	return byPid, err
}
