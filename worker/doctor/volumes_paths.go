package doctor

import (
	"cmp"
	"context"
	"slices"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files"
	"drover/worker/files/startfiles"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/resources"
)

// recordPaths adds to the inventory by which links the tree reaches its volumes, and who else can reach them. It leaves
// out the links among the tree's start files. binds are the host paths that a container has mounted.
func recordPaths(ctx context.Context, tree *check.Tree, startFiles, binds []string) (err error) {
	user := resources.VolumeUser{Spec: tree.Spec, Pids: tree.Pids(), Unit: tree.Inv.Unit, Binds: binds, Owners: tree.VolumeOwners}
	if tree.Inv.Links, tree.Inv.Access, err = user.Describe(ctx); err != nil {
		return err
	}
	tree.Inv.Links = slices.DeleteFunc(tree.Inv.Links, func(l workerapi.VolumeLink) bool {
		return l.Text != "" && startfiles.Within(startFiles, l.Path)
	})
	return nil
}

// pathFacts say whether a target has the workload's volumes where the workload searches for them, and keeps them private.
type pathFacts struct {
	refusals []error
	lacking  []workerapi.VolumeLink // the links that a move makes
}

// inspectPaths examines the mounts and directories above the volumes, and the places of their links. here lists this
// host's workloads.
func inspectPaths(ctx context.Context, inv workerapi.Inventory, here []workload.Status) (p pathFacts, err error) {
	if len(inv.Spec.Volumes) == 0 {
		return p, nil
	}
	declared, err := fstab.Read()
	if err != nil {
		return p, err
	}
	accounts := volumes.AccessHere()
	for _, v := range inv.Spec.Volumes {
		if volumes.IsInner(v, inv.Spec.Volumes) && !v.Shared {
			continue
		}
		refusal := cmp.Or(declared.Check(v.Host), accounts.CheckParents(inv.Access, v.Host, resources.OpensByPath(inv.Spec, v)))
		if refusal != nil {
			p.refusals = append(p.refusals, refusal)
		}
	}
	for _, l := range volumes.LackingLinks(inv.Links, inv.Spec) {
		if refusal := cmp.Or(volumes.CheckLink(l, inv.Spec), checkLinkUsers(ctx, inv, l, here)); refusal != nil {
			p.refusals = append(p.refusals, refusal)
		} else {
			p.lacking = append(p.lacking, l)
		}
	}
	return p, ctx.Err()
}

// checkLinkUsers fails if others use what this host has at the path of a link.
func checkLinkUsers(ctx context.Context, inv workerapi.Inventory, l workerapi.VolumeLink, here []workload.Status) error {
	table, err := mounts.Own()
	if err != nil {
		return err
	}
	if others := neighbours(inv.Workload, l.Path, here, table); len(others) > 0 {
		return errs.New(errs.Conflict, "the service reaches %s by the path %s, where service %s has a volume here", l.To, l.Path, withStates(others...)).
			WithNext("choose another target, or move that service away")
	}
	if at := osfile.Follow(l.Path); files.Exists(at) {
		return errs.Wrap(checkVacant(ctx, at), "the service reaches %s by the path %s", l.To, l.Path)
	}
	return nil
}

func checkPaths(f *check.Findings, p pathFacts) {
	for _, err := range p.refusals {
		f.Refuse("volumes", errs.NextOf(err), "%s", err)
	}
	for _, l := range p.lacking {
		f.OK("volumes", "%s becomes a link to %s while the service is here; what is there now is set aside", l.Path, l.To)
	}
}
