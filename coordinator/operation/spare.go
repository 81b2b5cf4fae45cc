package operation

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// This file gives a service its host's own address. The host takes a spare first, and from then on the address is like any
// other that moves.

// checkSpare finds out whether the address of a spec is its host's own. It refuses that without a spare, and otherwise
// notes the handover and what it entails. adoptees are the services of that host that are about to be adopted.
func (j *job) checkSpare(ctx context.Context, host string, spec workload.Spec, adoptees []workload.Spec) error {
	address, err := netip.ParsePrefix(spec.Address)
	if err != nil || spec.Network != "" {
		return nil //nolint:nilerr // it gets none, or one of a cluster network
	}
	req := workerapi.SpareRequest{Address: address}
	if j.req.Spare.IsValid() && j.work.Handover == nil {
		req.Spare, req.Adoptees = j.req.Spare, adoptees
	}
	report, err := j.calls.CheckSpare(ctx, host, req)
	if report.WasOwn {
		j.markAdoptee(spec.Name, host)
	}
	if !req.Spare.IsValid() && errs.KindOf(err) != errs.Refused { // the step meets it too, unless the host is of the last release
		return nil
	}
	if err != nil || !report.Own {
		return err
	}
	found, err := j.calls.Unmanaged(ctx, api.UnmanagedQuery{Hosts: []string{host}, Own: true})
	if err != nil {
		return err
	}
	found[0].Services = slices.DeleteFunc(found[0].Services, func(s api.Service) bool { // a container's ports are its inner ones
		return slices.ContainsFunc(adoptees, func(a workload.Spec) bool { return a.Find == s.Find })
	})
	staying, err := stayingAt(address.Addr(), report.Ports, found[0])
	if err != nil {
		return err
	}
	h := record.Handover{Host: host, Workload: spec.Name, Address: address}
	h.Served = slices.DeleteFunc(report.Served, func(name string) bool { return name == spec.Name })
	j.work.Handover = &h
	j.markAdoptee(spec.Name, host)
	j.explain(h, report, staying)
	return nil
}

// markAdoptee has a service adopted with api.HostAddressLabel.
func (j *job) markAdoptee(name, host string) {
	services := slices.Clone(j.req.Adopt.Services)
	for i, s := range services {
		if s.Spec.Name == name {
			services[i].Labels = labels.Set{api.HostAddressLabel: host}.With(s.Labels)
		}
	}
	j.req.Adopt.Services, j.work.Request.Adopt.Services = services, services
}

// explain tells beforehand what a person would not expect.
func (j *job) explain(h record.Handover, report workerapi.SpareReport, staying []string) {
	addr, spare := h.Address.Addr(), j.req.Spare
	served := append([]string{h.Workload}, h.Served...)
	j.report(api.Report{Served: served})
	j.note("%s goes with %s, and %s gets %s", addr, strings.Join(served, ", "), h.Host, spare)
	if len(report.Files) > 0 {
		j.note("on %s, that changes %s", h.Host, strings.Join(report.Files, ", "))
	}
	j.note("note: its new connections come from %s, so allow that wherever %s is allowed", spare, addr)
	j.note("note: log in to it at %s: after a move, sessions at %s hang, and that address and its names lead to a host with another SSH key", spare, addr)
	if len(staying) > 0 {
		j.note("note: these stay on %s, and lose their clients at %s: %s", h.Host, addr, strings.Join(staying, ", "))
	}
	for _, other := range report.Others {
		j.note("note: %s stays on %s, so clients that use it do not follow", other, h.Host)
	}
}

// stayingAt lists the unmanaged services that listen at an address, apart from the workloads' ports. It refuses
// one that nobody has decided to leave, and one that could not start without the address.
func stayingAt(addr netip.Addr, managed []string, u api.Unmanaged) (staying []string, err error) {
	if u.Unknown != "" {
		return nil, errs.New(errs.Unavailable, "what else runs on %s is not known: %s", u.Host, u.Unknown).WithNext("repeat the command")
	}
	for _, s := range u.Services {
		ports, needsIt := portsAt(addr, s.Service)
		ports = slices.DeleteFunc(ports, func(port string) bool { return slices.Contains(managed, port) })
		switch {
		case len(ports) == 0, s.Own && strings.HasPrefix(s.Name, "drover"): // the worker follows, and a coordinator is checked
			continue
		case !s.Own && !s.Kept:
			return nil, errs.New(errs.Refused, "%s listens at %s too, on port %s, and would lose its clients when that moves", s.Name, addr, ports[0]).
				WithNext("adopt it first, or let it stay: drover host keep %s %s", u.Host, workload.ShellWord(s.Name))
		case needsIt:
			return nil, errs.New(errs.Refused, "%s stays on %s, and listens at %s alone, so it could not start there after a move", s.Name, u.Host, addr).
				WithNext("let it listen on all addresses, and repeat the command")
		}
		staying = append(staying, s.Name+" (port "+strings.Join(ports, ", ")+")")
	}
	return staying, nil
}

// portsAt returns the ports of a service that clients reach at an address, and whether it was told to listen there. A program
// that finds its host's addresses by itself has a link-local or wildcard socket too.
func portsAt(addr netip.Addr, s workerapi.Service) (ports []string, needsIt bool) {
	findsAddresses := false
	texts := slices.Clone(s.Ports)
	for _, at := range s.Published {
		texts = append(texts, at.String())
	}
	for _, text := range texts {
		text, isUDP := strings.CutSuffix(text, "/udp")
		at, _ := netip.ParseAddrPort(text) // a port alone is at all addresses
		port := text[strings.LastIndex(text, ":")+1:]
		if isUDP {
			port += "/udp"
		}
		isAnywhere := !at.IsValid() || at.Addr().IsUnspecified()
		findsAddresses = findsAddresses || isAnywhere || at.Addr().IsLinkLocalUnicast()
		needsIt = needsIt || at.Addr() == addr && !isUDP
		if (isAnywhere || at.Addr() == addr) && !slices.Contains(ports, port) {
			ports = append(ports, port)
		}
	}
	return ports, needsIt && !findsAddresses
}

// handOver has the host take its spare, and calls give, which gives the old address to the workload. If that does not happen,
// the host goes back. Otherwise the others that are served at the address join the workload's set.
func (j *job) handOver(ctx context.Context, give func(context.Context) error) error {
	h := j.work.Handover
	if !j.isHandedOver() {
		j.doing("giving %s the address %s", h.Host, j.req.Spare)
		err := j.step(ctx, func() error { return j.calls.TakeSpare(ctx, h.Host, j.spareRequest()) })
		if err == nil {
			err = j.step(ctx, func() error { return give(j.lasting) }) // not cancelled, so that its outcome is known
			if err != nil && j.isOwnAgain() {
				err = errs.New(errs.Failed, "%s has gone back to its own address, after a boot or a long wait", h.Host).WithNext("repeat the command")
			}
		}
		if err != nil && !j.isHandedOver() {
			return j.undoSpare(err)
		}
	}
	return j.insist(j.lasting, func() error { return j.joinServed(j.lasting) })
}

func (j *job) spareRequest() workerapi.SpareRequest {
	return workerapi.SpareRequest{Address: j.work.Handover.Address, Spare: j.req.Spare}
}

func (j *job) isOwnAgain() bool {
	h := j.work.Handover
	_, err := j.calls.CheckSpare(j.lasting, h.Host, workerapi.SpareRequest{Address: h.Address})
	return err != nil && errs.KindOf(err) == errs.Refused
}

func (j *job) isHandedOver() bool {
	h := j.work.Handover
	w, err := j.calls.Workload(j.lasting, h.Workload)
	return err == nil && w.HasTree() && w.Spec.Address == h.Address.String()
}

// undoSpare gives a host its own address back, unless a workload has that. It returns the error to report.
func (j *job) undoSpare(cause error) error {
	h := j.work.Handover
	if h == nil || j.lasting.Err() != nil || j.isHandedOver() {
		return cause
	}
	j.doing("giving %s its address %s back", h.Host, h.Address.Addr())
	if err := j.calls.ReturnSpare(j.lasting, h.Host, j.spareRequest()); err != nil {
		j.note("warning: %s goes back to %s by itself, which is not confirmed: %v", h.Host, h.Address.Addr(), err)
	}
	return cause
}

// joinServed marks the workload that has the address, and makes one set of it, the served workloads and their sets.
func (j *job) joinServed(ctx context.Context) error {
	h := j.work.Handover
	mark := api.LabelRequest{Workloads: []string{h.Workload}, Set: labels.Set{api.HostAddressLabel: h.Host}}
	if err := j.calls.Label(ctx, mark); err != nil || len(h.Served) == 0 {
		return err
	}
	all, err := j.calls.Workloads(ctx)
	if err != nil {
		return err
	}
	return j.calls.Label(ctx, oneSet(all, h.Host, append([]string{h.Workload}, h.Served...)))
}

// oneSet returns the request that puts workloads of a host, with the other members of their sets, into the set of the first.
func oneSet(all []api.Workload, host string, names []string) (req api.LabelRequest) {
	all = slices.DeleteFunc(slices.Clone(all), func(w api.Workload) bool { return w.Owner != host })
	var sets []string
	for _, name := range names {
		if i := slices.IndexFunc(all, func(w api.Workload) bool { return w.Name == name }); i >= 0 && all[i].SetName() != "" {
			sets = append(sets, all[i].SetName())
		}
	}
	for _, w := range all {
		if slices.Contains(names, w.Name) || slices.Contains(sets, w.SetName()) {
			req.Workloads = append(req.Workloads, w.Name)
		}
	}
	req.Set = labels.Set{api.SetLabel: cmp.Or(append(sets, names[0])...)}
	return req
}

func errNoSpareNeeded() error {
	return errs.New(errs.Invalid, "no service gets the own address of its host, so no host needs a spare").WithNext("leave out --spare")
}

func checkUpdate(ctx context.Context, j *job) error {
	w, err := j.calls.Workload(ctx, j.req.Target)
	switch {
	case err != nil:
		return err
	case w.Spec.Kind != workload.Adopt:
		return errs.New(errs.Refused, "drover has started %s, and only an adopted service can have its host's address", w.Name).
			WithNext("choose a free address for --address, without --spare")
	case w.Status.State != workload.Running:
		return errs.New(errs.Conflict, "%s is %s", w.Name, w.Status.State).WithNext("repeat the command when it runs")
	}
	j.actOn(api.Subject{Kind: api.KindWorkload, Name: w.Name}, w)
	req := j.withAddress(w)
	req.DryRun = true
	if _, err := j.calls.UpdateWorkload(ctx, w.Name, req); err != nil {
		return err
	}
	if err := j.checkSpare(ctx, w.Owner, req.Spec, nil); err != nil || j.work.Handover != nil {
		return err
	}
	return errNoSpareNeeded()
}

func (j *job) withAddress(w api.Workload) api.UpdateRequest {
	spec := w.Spec.WithFound(nil).Unresolved()
	spec.Address = j.req.Address.String()
	return api.UpdateRequest{Spec: spec}
}

// update gives an adopted service its host's own address.
func update(ctx context.Context, j *job) error {
	return j.handOver(ctx, func(ctx context.Context) error {
		w, err := j.calls.Workload(ctx, j.req.Target)
		if err == nil && w.Owner != j.work.Handover.Host {
			return errChanged(w.Name, "moved")
		}
		if err == nil {
			_, err = j.calls.UpdateWorkload(ctx, w.Name, j.withAddress(w))
		}
		return err
	})
}

// checkOthersKeepAddress refuses to stop a workload alone while other members are reached at the address that it has from a
// host, because the stop gives that up.
func checkOthersKeepAddress(ctx context.Context, c api.Calls, name string) error {
	w, err := c.Workload(ctx, name)
	if err != nil || w.Labels[api.HostAddressLabel] == "" || w.Spec.Address == "" || w.Spec.Network != "" {
		return err
	}
	others, err := Others(ctx, c, w)
	var served []string
	for _, o := range others {
		if o.Owner == w.Owner && o.Spec.Address == "" && !o.HasEndedForGood() {
			served = append(served, o.Name)
		}
	}
	if err != nil || len(served) == 0 {
		return err
	}
	return errs.New(errs.Refused, "a stop of %s would take %s from the clients of %s", name, w.Spec.Address, strings.Join(served, ", ")).
		WithNext("drover stop set/%s stops all; systemctl, docker or podman on %s stops only %s, and leaves the address there until a boot", w.SetName(), w.Owner, name)
}
