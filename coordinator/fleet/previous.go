package fleet

import (
	"context"
	"slices"

	"drover/internal/errs"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// Judge is Calls.Judge, with an inventory that the host understands.
func (p workerClient) Judge(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error) {
	inv, err := p.understood(ctx, inv)
	if err != nil {
		return nil, err
	}
	return p.Calls.Judge(ctx, inv)
}

// understood returns an inventory as the host can read it. This goes by the host's protocol and not by the cluster's
// level, so that moves between upgraded hosts get all checks.
func (p workerClient) understood(ctx context.Context, inv workerapi.Inventory) (workerapi.Inventory, error) {
	if p.fleet.node.Level() > protocol.Previous {
		return inv, nil
	}
	facts, err := p.fleet.Facts(ctx, p.host)
	if err != nil || facts.Format > protocol.Previous {
		return inv, err
	}
	if len(inv.Links) > 0 {
		return inv, errs.New(errs.Refused, "host %s runs an older release of drover, which does not make the links to the volumes of %s", p.host, inv.Workload).
			WithNext("upgrade drover on %s: its services run on meanwhile", p.host)
	}
	if inv.HasRing() {
		return inv, errs.New(errs.Refused, "host %s runs an older release of drover, which cannot restore the io_uring of %s", p.host, inv.Workload).
			WithNext("upgrade drover on %s: its services run on meanwhile", p.host)
	}
	if slices.Contains(inv.Needs, workerapi.TaskState) {
		return inv, errs.New(errs.Refused, "host %s runs an older release of drover, which would lose the protection keys or similar state of %s", p.host, inv.Workload).
			WithNext("upgrade drover on %s: its services run on meanwhile", p.host)
	}
	if inv.KeepsOut && p.host != inv.Host {
		return inv, errs.New(errs.Refused, "host %s runs an older release of drover, which would not keep the ports of %s as closed as they are", p.host, inv.Workload).
			WithNext("upgrade drover on %s: its services run on meanwhile", p.host)
	}
	if inv.SharesAddress && !inv.Cold && p.host != inv.Host {
		return inv, errs.New(errs.Refused, "host %s runs an older release of drover, which would lose the connections of %s at the address of its set", p.host, inv.Workload).
			WithNext("upgrade drover on %s: its services run on meanwhile", p.host)
	}
	return inventoryForPrevious(inv), nil
}

// localFor returns the outline of a source's local files, or nil if the target cannot take any.
func (f *Fleet) localFor(ctx context.Context, target string, outline []byte) ([]byte, error) {
	if len(outline) == 0 || f.node.Level() > protocol.Previous {
		return outline, nil
	}
	facts, err := f.Facts(ctx, target)
	if err != nil || facts.Format <= protocol.Previous {
		return nil, err
	}
	return outline, nil
}

func withoutFollowing(all []workerapi.Listener) []workerapi.Listener {
	all = slices.Clone(all)
	for i := range all {
		all[i].Follows = false
	}
	return all
}

func inventoryForPrevious(inv workerapi.Inventory) workerapi.Inventory {
	inv.UnitOutline = workerapi.UnitOutline{}
	inv.Packages = nil
	inv.Members = nil
	inv.Servers = nil
	inv.Firewall, inv.KeepsOut = nil, false
	inv.SharesAddress = false
	inv.Local = nil
	inv.Listeners = withoutFollowing(inv.Listeners) // that host then refuses their addresses
	inv.OwnListeners = withoutFollowing(inv.OwnListeners)
	inv.Access = workerapi.VolumeAccess{}
	inv.Findings = workerapi.FindingsForPrevious(inv.Findings)
	inv.ColdFindings = workerapi.FindingsForPrevious(inv.ColdFindings)
	if inv.Container != nil {
		container := *inv.Container
		container.Contents = nil
		container.Ports = withoutFollowing(container.Ports)
		inv.Container = &container
	}
	return inv
}
