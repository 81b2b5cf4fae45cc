package worker

import (
	"context"
	"net/netip"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/network"
	"drover/worker/network/address"
)

// KeepAddress implements workerapi.Calls.
func (apiServer) KeepAddress(_ context.Context, spec workload.Spec) (string, error) {
	if err := spec.ValidateStored(); err != nil {
		return "", err
	}
	addr, err := netip.ParsePrefix(spec.Address)
	if err != nil || spec.Network != "" {
		return "", errs.New(errs.Invalid, "service %s has no address in a subnet of this host", spec.Name)
	}
	if !supervisor.Booted() {
		return "", errs.New(errs.Refused, "the host does not run systemd")
	}
	link, err := network.LinkFor(spec.Link, addr)
	if err != nil {
		return "", err
	}
	before := ""
	if manager, _ := spec.Container(); manager != "" {
		before = manager + ".service " + manager + "-restart.service" // systemd ignores the one that does not exist
	} else if spec.Traits().Supervised {
		before = supervisor.Systemd(spec.Find.Unit).Name
	}
	return address.KeepAtBoot(addr, link, before)
}
