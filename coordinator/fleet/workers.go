package fleet

import (
	"context"
	"net/http"
	"time"

	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/generation"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// workerClient wraps a worker. When it opens a source's session, it adds the certificate for sending the pages.
type workerClient struct {
	workerapi.Calls
	fleet *Fleet
	host  string
}

func (p workerClient) Open(ctx context.Context, req workerapi.OpenRequest) (st workerapi.SessionState, err error) {
	if req.Inventory, err = p.understood(ctx, req.Inventory); err != nil {
		return st, err
	}
	if req.Role == migration.Source {
		if req.Inventory.Local, err = p.fleet.localFor(ctx, req.Target.Host, req.Inventory.Local); err != nil {
			return st, err
		}
		if req.Permit, err = p.fleet.permit(req); err != nil {
			return st, err
		}
	}
	return p.Calls.Open(ctx, req)
}

// permit issues the source's transfer certificate for one migration. It is valid until the migration's deadline.
func (f *Fleet) permit(req workerapi.OpenRequest) (string, error) {
	until := req.Options.Deadline // of a dry run, which the record does not know
	if until == 0 {
		until = migration.DefaultDeadline
	}
	var source record.Host
	f.node.Read(func(s *record.State) {
		source = s.Hosts[req.Source.Host]
		if m, ok := s.Migrations[req.Migration]; ok {
			until = time.Until(m.Deadline)
		}
	})
	return f.members.Permit(source, pki.Transfer{
		Migration: req.Migration, Epoch: req.Epoch, Source: req.Source.Host, Target: req.Target.Host, Direction: pki.Pages,
	}, max(until, 0), string(req.Migration))
}

// Ended reports whether a tree in that state no longer exists.
func Ended(s workload.State) bool { return s == workload.Exited || s == workload.Lost }

// StatusOn asks a host for its current status of a workload. It returns errs.NotFound if the host has none.
func (f *Fleet) StatusOn(ctx context.Context, host, name string) (workload.Status, error) {
	h, err := f.node.Host(host)
	if err != nil {
		return workload.Status{}, err
	}
	said, err := f.Worker(h).Workloads(ctx)
	if err != nil {
		return workload.Status{}, errs.New(errs.KindOf(err), "ask host %s for %s: %w", host, name, err)
	}
	for _, st := range said {
		if st.Name == name {
			return st, nil
		}
	}
	return workload.Status{}, errs.New(errs.NotFound, "host %s has nothing of %s", host, name).WithNext("drover show %s says where it is", name)
}

// StateOn is like StatusOn, but returns only the state.
func (f *Fleet) StateOn(ctx context.Context, host, name string) (workload.State, error) {
	st, err := f.StatusOn(ctx, host, name)
	return st.State, err
}

// Worker returns a client for a host's worker. When the client opens a source's session, it adds the transfer
// certificate. Every call fails if the host is too old.
func (f *Fleet) Worker(h record.Host) workerapi.Calls {
	if err := f.RefuseTooOld(h.Name); err != nil {
		return workerapi.NewClient(&http.Client{Transport: refusal{err}})
	}
	if f.reach != nil {
		return workerClient{f.reach(f.node.Pool, h), f, h.Name}
	}
	client := f.node.Pool.HTTP(h.Address, pki.Worker(h.Name).String())
	return workerClient{workerapi.NewClient(generation.Stamped(client, f.node.Generation())), f, h.Name}
}

// Facts returns the host's last reported facts, or asks the host if it has not reported to this leader yet.
func (f *Fleet) Facts(ctx context.Context, host string) (workerapi.HostFacts, error) {
	if said := f.Report(host).Facts; said.Boot != "" {
		return said, nil
	}
	h, err := f.node.Host(host)
	if err != nil {
		return workerapi.HostFacts{}, err
	}
	facts, err := f.Worker(h).Host(ctx)
	if err != nil {
		return facts, errs.Wrap(err, "ask host %s", host)
	}
	return facts, refuseTooOld(facts, f.node.Level())
}

// Awake returns a host's worker, or errs.Unavailable if the host is silent or too old.
func (f *Fleet) Awake(host string) (workerapi.Calls, error) {
	h, err := f.node.Host(host)
	if err != nil {
		return nil, err
	}
	if f.doubled(host) {
		why := twoMachines(host)
		return nil, errs.New(errs.Unavailable, "%s", why.Text).WithNext("%s", why.Command)
	}
	if f.Silent(host, time.Now()) {
		return nil, errs.New(errs.Unavailable, "host %s has been silent for %s", host, f.SilentFor(host, time.Now()).Truncate(time.Second)).WithNext(SeeWorker)
	}
	if err := f.RefuseTooOld(host); err != nil {
		return nil, err
	}
	return f.Worker(h), nil
}
