package worker

import (
	"bufio"
	"cmp"
	"context"
	"path/filepath"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/attached"
	"drover/worker/jobs"
	"drover/worker/prepare"
)

func (s apiServer) Needs(ctx context.Context, name string) (workerapi.Needs, error) {
	here, err := s.Workloads(ctx)
	if err = cmp.Or(err, s.errNoAccounts()); err != nil {
		return workerapi.Needs{}, err
	}
	i := slices.IndexFunc(here, func(w workload.Status) bool { return w.Name == name })
	if i < 0 {
		return workerapi.Needs{}, errs.New(errs.NotFound, "there is no service %s on %s", name, s.cfg.Name)
	}
	inv := workerapi.Inventory{Host: s.cfg.Name, Spec: here[i].Spec}
	if here[i].Pid != 0 && (!inv.Spec.Traits().OwnRoot || len(here[i].Jobs) > 0) {
		if inv, err = s.Inspect(ctx, name); err != nil {
			return workerapi.Needs{}, err
		}
	}
	besides, err := attached.Uses(inv)
	if err != nil {
		return workerapi.Needs{}, err
	}
	table, err := s.preparation.Accounts.Export(ctx, "")
	if err != nil {
		return workerapi.Needs{}, err
	}
	needs, err := prepare.Find(ctx, inv, table, prepare.Volumes(here), besides)
	if err == nil {
		needs.Files, err = s.sized(ctx, needs.Files)
	}
	return needs, err
}

// sized returns those files that this host can send ahead, with their sizes.
func (s apiServer) sized(ctx context.Context, files []workerapi.NeededFile) (all []workerapi.NeededFile, err error) {
	for _, f := range files {
		if f.Bytes, err = s.services.Local().SizeAhead(ctx, f.Path, f.Except); err == nil {
			all = append(all, f)
		} else if errs.KindOf(err) != errs.NotFound {
			return nil, err
		}
	}
	return all, nil
}

// newPreparation returns what prepares this host.
func (a *Agent) newPreparation() *prepare.Target {
	t := &prepare.Target{Host: a.cfg.Name, Dir: filepath.Join(a.cfg.StateDir, "prepare"), Workloads: a.services.Workloads, Log: a.log}
	if a.ownsMachine() {
		t.Accounts = a.services.Attached().Accounts()
		t.OwnServices = a.services.Attached().OwnServices
		t.Install = a.services.Local().ReceiveAhead
	}
	return t
}

// errNoAccounts is the answer of an agent whose Config.Parts has the workloads.
func (s apiServer) errNoAccounts() error {
	if s.preparation.Accounts == nil {
		return errs.New(errs.Refused, "host %s has no accounts and packages of its own", s.cfg.Name)
	}
	return nil
}

func (s apiServer) HostNeeds(ctx context.Context) (workerapi.HostNeeds, error) {
	if err := s.errNoAccounts(); err != nil {
		return workerapi.HostNeeds{}, err
	}
	return s.preparation.HostNeeds(ctx)
}

func (s apiServer) Prepared(ctx context.Context) (workerapi.Prepared, error) {
	if err := s.errNoAccounts(); err != nil {
		return workerapi.Prepared{}, err
	}
	return s.preparation.Prepared(ctx)
}

func (s apiServer) Prepare(ctx context.Context, order workerapi.PrepareOrder, send func(workerapi.PrepareReport) error) error {
	if err := s.errNoAccounts(); err != nil {
		return err
	}
	return s.preparation.Prepare(ctx, order, send)
}

func (s apiServer) SendNeeded(ctx context.Context, file workerapi.NeededFile, send func([]byte) error) error {
	const pieceBytes = 1 << 20
	if err := s.errNoAccounts(); err != nil {
		return err
	}
	out := bufio.NewWriterSize(pieceWriter(send), pieceBytes)
	if err := s.services.Local().SendAhead(ctx, file.Path, file.Except, out); err != nil {
		return err
	}
	return out.Flush()
}

type pieceWriter func([]byte) error

func (send pieceWriter) Write(p []byte) (int, error) { return len(p), send(p) }

func (s apiServer) ReceiveNeeded(_ context.Context, piece workerapi.NeededPiece) error {
	if err := s.errNoAccounts(); err != nil {
		return err
	}
	return s.preparation.Receive(piece)
}

func (s apiServer) OwnCopies(ctx context.Context, names []string) ([]workerapi.OwnCopy, error) {
	found, err := s.preparation.OwnCopies(ctx, slices.DeleteFunc(slices.Clone(names), jobs.IsName))
	if err != nil {
		return nil, err
	}
	own, err := s.services.Attached().OwnJobs(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !jobs.IsName(name) }))
	for _, name := range own {
		found = append(found, workerapi.OwnCopy{Unit: name, Runs: true})
	}
	return found, err
}
