package worker

import (
	"context"
	"errors"
	"slices"

	workerapi "drover/worker/api"
	"drover/worker/host/packages"
)

func (s apiServer) LocalState(ctx context.Context, q workerapi.LocalQuery) (workerapi.LocalState, error) {
	if !s.ownsMachine() {
		return workerapi.LocalState{}, errors.ErrUnsupported
	}
	items, err := s.services.Local().Items(ctx, q)
	if err != nil || len(q.Paths) > 0 {
		return workerapi.LocalState{Host: s.cfg.Name, Items: items}, err
	}
	unitsAndJobs, err := s.services.Attached().LocalUnitsAndJobs(ctx)
	if err != nil {
		return workerapi.LocalState{}, err
	}
	accounts, err := s.services.Attached().Accounts().Items(ctx)
	return workerapi.LocalState{Host: s.cfg.Name, Items: slices.Concat(items, unitsAndJobs, accounts, packages.Items(packages.ReadDatabase("")))}, err
}

func (s apiServer) DecideLocal(ctx context.Context, d workerapi.LocalDecisions) error {
	if !s.ownsMachine() {
		return errors.ErrUnsupported
	}
	return s.services.Local().Decide(ctx, d)
}
