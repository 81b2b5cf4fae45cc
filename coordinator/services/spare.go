package services

import (
	"context"
	"net/netip"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/internal/resolve"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// readdressedWithin is how long a worker has to restart, and to answer at its new address.
const readdressedWithin = workerapi.AddressOfferedFor / 2

// CheckSpare implements api.Calls.
func (l *Services) CheckSpare(ctx context.Context, name string, req workerapi.SpareRequest) (report workerapi.SpareReport, err error) {
	host, req, err := l.spareOrder(ctx, name, req)
	if err != nil {
		return report, err
	}
	if report, err = host.CheckSpare(ctx, req); err != nil || !report.Own {
		return report, err
	}
	return report, l.mayTakeSpare(ctx, name, req)
}

// spareOrder returns a host's worker, and the request for it.
func (l *Services) spareOrder(ctx context.Context, name string, req workerapi.SpareRequest) (workerapi.Calls, workerapi.SpareRequest, error) {
	if !req.Address.IsValid() {
		return nil, req, errs.New(errs.Invalid, "the request has no address")
	}
	if req.Spare.IsValid() && l.node.Level() == protocol.Previous {
		return nil, req, node.UpgradeUnfinished("--spare")
	}
	h, err := l.node.Host(name)
	if err != nil {
		return nil, req, err
	}
	req.Advertised = req.Spare.IsValid() && resolve.LeadsTo(ctx, h.Address, req.Address.Addr())
	host, err := l.fleet.Awake(name)
	return host, req, err
}

// mayTakeSpare refuses what only the record knows: addresses of services and members, which may be down.
func (l *Services) mayTakeSpare(ctx context.Context, name string, req workerapi.SpareRequest) error {
	coordinators, hosts := map[string]string{}, map[string]string{}
	l.node.Read(func(s *record.State) {
		for _, m := range s.Members {
			coordinators[m.Name] = m.Address
		}
		for _, h := range s.Hosts {
			hosts[h.Name] = h.Address
		}
	})
	for coordinator, at := range coordinators {
		if resolve.LeadsTo(ctx, at, req.Address.Addr()) {
			return errs.New(errs.Refused, "members and clients reach coordinator %s at %s, and would lose it when that moves", coordinator, req.Address.Addr()).
				WithNext("let another machine join as a coordinator, list it in each worker.yaml and client.yaml, and run drover rm coordinator/%s", coordinator)
		}
	}
	delete(hosts, name) // it has the spare already if the call is repeated
	for _, members := range []map[string]string{coordinators, hosts} {
		for member, at := range members {
			if other, _ := netip.ParseAddrPort(at); other.Addr() == req.Spare {
				return errs.New(errs.Conflict, "the spare %s is in use: %s has it", req.Spare, member).WithNext("choose a free address in %s", req.Address.Masked())
			}
		}
	}
	return l.mayHave(workload.Spec{Name: name + "'s spare", Address: netip.PrefixFrom(req.Spare, req.Address.Bits()).String()})
}

// TakeSpare implements api.Calls.
func (l *Services) TakeSpare(ctx context.Context, name string, req workerapi.SpareRequest) error {
	host, req, err := l.spareOrder(ctx, name, req)
	if err != nil {
		return err
	}
	release, free := l.starts.Take(addressClaim(req.Spare))
	if !free {
		return errs.New(errs.Conflict, "address %s is just being given to another", req.Spare).WithNext("choose an address that is free")
	}
	defer release()
	if err := l.mayTakeSpare(ctx, name, req); err != nil {
		return err
	}
	done, err := host.TakeSpare(ctx, req)
	if err != nil {
		return err
	}
	if !l.awaitReaddressed(ctx, name, done) {
		return errs.New(errs.Failed, "%s and the coordinators do not reach each other at its spare %s", name, req.Spare).
			WithNext("let the firewalls and switches pass that address as they do %s, and repeat the command", req.Address.Addr())
	}
	return nil
}

// ReturnSpare implements api.Calls.
func (l *Services) ReturnSpare(ctx context.Context, name string, req workerapi.SpareRequest) error {
	ctx, cancel := context.WithTimeout(ctx, 3*workerapi.AddressOfferedFor)
	defer cancel()
	if _, err := l.node.Host(name); err != nil {
		return err
	}
	var done workerapi.Readdressed
	var err error
	wait.Until(ctx, time.Second, func() bool { // a host that cannot be reached goes back by itself
		err = l.onHost(ctx, name, func(ctx context.Context, _ record.Host, host workerapi.Calls) (err error) {
			done, err = host.ReturnSpare(ctx, req)
			return err
		})
		return err == nil || errs.KindOf(err) != errs.Unavailable && errs.KindOf(err) != errs.Timeout
	})
	if err == nil && !l.awaitReaddressed(ctx, name, done) {
		err = errs.New(errs.Unavailable, "%s does not answer at its own address", name).WithNext(fleet.SeeWorker)
	}
	return err
}

// onHost makes a short call at the address that the record has for a host now.
func (l *Services) onHost(ctx context.Context, name string, call func(context.Context, record.Host, workerapi.Calls) error) error {
	h, err := l.node.Host(name)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err = call(ctx, h, l.fleet.Worker(h)); err != nil && ctx.Err() != nil {
		return errs.New(errs.Timeout, "%s does not answer at %s", name, h.Address).WithNext(fleet.SeeWorker)
	}
	return err
}

// awaitReaddressed waits until the worker that has a host's new address has reported, and answers where the record has it.
func (l *Services) awaitReaddressed(ctx context.Context, name string, done workerapi.Readdressed) (answers bool) {
	ctx, cancel := context.WithTimeout(ctx, readdressedWithin)
	defer cancel()
	wait.Until(ctx, 200*time.Millisecond, func() bool {
		_ = l.onHost(ctx, name, func(ctx context.Context, h record.Host, host workerapi.Calls) error {
			facts, err := host.Host(ctx)
			isNew := err == nil && !facts.Started.Equal(done.Replaced)
			answers = isNew && facts.Address == h.Address && l.fleet.Report(name).Facts.Started.Equal(facts.Started)
			return err
		})
		return answers
	})
	return answers
}

// forgetWithAddress is forget. If the workload has a host's former address, its owner keeps that for good, because clients
// know no other.
func (l *Services) forgetWithAddress(ctx context.Context, w record.Workload, stays *api.Removal, order func(context.Context) *errs.Error) error {
	if !w.HasHostAddress() {
		return l.forget(ctx, w, order)
	}
	var done workerapi.Readdressed
	err := l.forget(ctx, w, func(ctx context.Context) *errs.Error {
		if err := order(ctx); err != nil {
			return err
		}
		h, err := l.node.Host(w.Owner)
		if err == nil {
			done, err = l.fleet.Worker(h).InheritAddress(ctx, w.Spec)
		}
		stays.Inherited = []api.Inherited{{Host: w.Owner, Address: w.Spec.Address, Unit: done.Unit}}
		switch kind := errs.KindOf(err); {
		case err == nil:
		case kind == errs.Unavailable, kind == errs.Timeout: // the record keeps the workload, so the call can be repeated
			return failedOn("keep the address of", w, err)
		default:
			stays.Inherited[0].Problem = err.Error()
		}
		return nil
	})
	if err == nil && !done.Replaced.IsZero() { // the next order may be for the same host
		l.awaitReaddressed(context.WithoutCancel(ctx), w.Owner, done)
	}
	return err
}
