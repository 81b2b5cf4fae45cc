package worker

import (
	"context"
	"errors"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/hostaddr"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/network"
	"drover/worker/network/address"
)

// replyWithin is how long a worker that has to restart goes on, so that its caller gets the reply.
const replyWithin = 300 * time.Millisecond

// errReaddressed ends a worker whose host has another address. Its trees live on.
var errReaddressed = errs.New(errs.Conflict, "this host's address has changed, and its worker has to start with the new one").
	WithNext("systemd does that by itself")

// newExchange returns the Exchange of a worker that is not running yet.
func (a *Agent) newExchange() *address.SpareExchange {
	return &address.SpareExchange{
		Host: a.cfg.Name, File: filepath.Join(a.cfg.StateDir, "spares.json"), Boot: a.boot.ID(), Log: a.log,
		Worker: address.SpareWorker{File: a.cfg.File, Listen: a.cfg.Listen, Advertise: a.cfg.Advertise, Tunnel: a.cfg.Network.Address},
	}
}

// openExchange resumes the changes of the host's address. The returned context ends with errReaddressed after one.
func (a *Agent) openExchange(ctx context.Context) (context.Context, error) {
	ctx, end := context.WithCancelCause(ctx)
	a.exchange.Restart = func() { time.AfterFunc(replyWithin, func() { end(errReaddressed) }) }
	return ctx, a.exchange.Open(ctx, func(addr netip.Addr) bool {
		here, err := a.Workloads(ctx)
		return err != nil || slices.ContainsFunc(here, func(st workload.Status) bool { return heldBy(st.Spec) == addr })
	})
}

// whyEnded returns errReaddressed if that has ended ctx, and otherwise err.
func whyEnded(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), errReaddressed) {
		return errReaddressed
	}
	return err
}

// heldBy returns the address in a subnet that the host holds for a workload, or the zero Addr.
func heldBy(spec workload.Spec) netip.Addr {
	if address, err := netip.ParsePrefix(spec.Address); err == nil && spec.Kind == workload.Adopt && spec.Network == "" {
		return address.Addr()
	}
	return netip.Addr{}
}

// giveAddress calls take, which gives a workload its spec, unless that would take the host's own address.
func (a *Agent) giveAddress(spec workload.Spec, advice string, take func() (workload.Status, error)) (st workload.Status, err error) {
	addr := heldBy(spec)
	if !addr.IsValid() || a.services.Has(spec.Name) && heldBy(a.services.Brief(spec.Name).Spec) == addr {
		return take()
	}
	err = a.exchange.Give(addr, advice, func() (err error) {
		st, err = take()
		return err
	})
	return st, err
}

const adoptWithSpare = "repeat the adoption with --spare SPARE"

// Start implements workerapi.Calls.
func (s apiServer) Start(ctx context.Context, spec workload.Spec, epoch migration.Epoch) (workload.Status, error) {
	return s.giveAddress(spec, adoptWithSpare, func() (workload.Status, error) { return s.services.Start(ctx, spec, epoch) })
}

// CheckSpare implements workerapi.Calls.
func (s apiServer) CheckSpare(ctx context.Context, req workerapi.SpareRequest) (report workerapi.SpareReport, err error) {
	addr := req.Address.Addr()
	report.WasOwn = s.exchange.WasOwn(addr)
	if !req.Spare.IsValid() {
		return report, s.exchange.RefuseOwn(addr, adoptWithSpare)
	}
	_, isOwn, err := network.OwnAddress(addr)
	if err != nil || !isOwn && !s.exchange.IsOffered(addr) {
		return report, err
	}
	report.Own = true
	if report.Files, err = s.exchange.Check(ctx, req); err != nil {
		return report, err
	}
	if report.Others, err = s.othersBeside(ctx, addr, req.Spare); err != nil {
		return report, err
	}
	inventories, err := s.inventories(ctx, req.Adoptees)
	for _, inv := range inventories {
		listeners := inv.Listeners
		if inv.OwnNetNS && inv.Container != nil {
			listeners = inv.Container.Ports
		}
		if slices.ContainsFunc(listeners, func(l workerapi.Listener) bool { return serves(inv.Spec, l, addr) }) {
			report.Served = append(report.Served, inv.Workload)
		}
		for _, l := range listeners {
			report.Ports = append(report.Ports, portText(l))
		}
	}
	return report, err
}

// othersBeside returns the other global addresses of the link that has addr, without those of workloads.
func (s apiServer) othersBeside(ctx context.Context, addr, spare netip.Addr) (others []netip.Addr, err error) {
	all, err := hostaddr.List()
	if err != nil {
		return nil, err
	}
	here, err := s.Workloads(ctx)
	at, _ := hostaddr.Find(all, addr, "")
	for _, a := range all {
		isHeld := slices.ContainsFunc(here, func(st workload.Status) bool { return heldBy(st.Spec) == a.Addr() })
		if a.Link == at.Link && a.Role != hostaddr.Broadcast && a.Addr().IsGlobalUnicast() && a.Addr() != addr && a.Addr() != spare && !isHeld && !s.exchange.IsSpare(a.Addr()) {
			others = append(others, a.Addr())
		}
	}
	return others, err
}

// inventories inspects the running workloads that may have ports in the host's network, and the adoptees.
func (s apiServer) inventories(ctx context.Context, adoptees []workload.Spec) (all []workerapi.Inventory, err error) {
	here, err := s.Workloads(ctx)
	if err != nil {
		return nil, err
	}
	for _, st := range here {
		if st.State != workload.Running || st.Spec.HasOwnNetwork() {
			continue
		}
		inv, err := s.Inspect(ctx, st.Name)
		if err != nil {
			return nil, err
		}
		all = append(all, inv)
	}
	adoptees = slices.DeleteFunc(slices.Clone(adoptees), func(spec workload.Spec) bool { return s.services.Has(spec.Name) })
	err = s.ExamineAll(ctx, adoptees, func(e workerapi.Examined) error {
		if e.Error == "" { // else its adoption fails too
			all = append(all, e.Inventory)
		}
		return nil
	})
	return all, err
}

// firstEphemeralPort is where Linux begins to choose ports. A client's UDP socket there looks like a server's.
const firstEphemeralPort = 32768

// serves reports whether clients of the host's address reach a workload by one of its listeners. If it has another address of
// that IP version, they are taken to use that, unless it listens at the host's alone.
func serves(spec workload.Spec, l workerapi.Listener, addr netip.Addr) bool {
	own := heldBy(spec)
	hasOther := spec.Network != "" || own.IsValid() && own != addr && own.Is4() == addr.Is4()
	at, _ := netip.ParseAddr(l.Address) // a published port may have none
	isAnywhere := !at.IsValid() || at == netip.IPv6Unspecified() || at.IsUnspecified() && addr.Is4()
	isClient := l.Connected || l.IsUDP() && l.Port >= firstEphemeralPort
	return !isClient && (at.Unmap() == addr || isAnywhere && !hasOther)
}

func portText(l workerapi.Listener) string {
	if l.IsUDP() {
		return strconv.Itoa(l.Port) + "/udp"
	}
	return strconv.Itoa(l.Port)
}

func (s apiServer) readdressed(restarts bool) (r workerapi.Readdressed) {
	if restarts {
		r.Replaced = s.started
	}
	return r
}

// TakeSpare implements workerapi.Calls.
func (s apiServer) TakeSpare(ctx context.Context, req workerapi.SpareRequest) (workerapi.Readdressed, error) {
	restarts, err := s.exchange.Offer(ctx, req)
	return s.readdressed(restarts), err
}

// ReturnSpare implements workerapi.Calls.
func (s apiServer) ReturnSpare(ctx context.Context, req workerapi.SpareRequest) (workerapi.Readdressed, error) {
	restarts, err := s.exchange.Withdraw(ctx, req)
	return s.readdressed(restarts), err
}

// InheritAddress implements workerapi.Calls.
func (s apiServer) InheritAddress(ctx context.Context, spec workload.Spec) (r workerapi.Readdressed, err error) {
	address, err := netip.ParsePrefix(spec.Address)
	if err != nil || !heldBy(spec).IsValid() {
		return r, errs.New(errs.Invalid, "service %s has no address in a subnet of this host", spec.Name)
	}
	if err := network.TakeFree(ctx, spec.Link, address); err != nil {
		return r, err
	}
	isOwn, restarts, err := s.exchange.TakeBack(ctx, address)
	r = s.readdressed(restarts)
	if err == nil && !isOwn {
		r.Unit, err = s.KeepAddress(ctx, spec)
	}
	return r, err
}
