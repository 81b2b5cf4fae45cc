package doctor

import (
	"context"
	"os"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/host/mounts"
	"drover/worker/tree/cgroup"
)

// volumesTarget holds what a target host has at the directories that a workload's volumes would take.
type volumesTarget struct {
	volumes []volumeFacts // for each volume whose files are copied
	found   []foundFacts  // further facts for the volumes that drover has discovered
	paths   pathFacts
}

// CheckDisks checks for free space on each file system that will hold volumes.
func (dst *volumesTarget) CheckDisks(f *check.Findings, inv workerapi.Inventory) {
	checkDisks(f, inv, dst.volumes)
}

// Check reports what is in the way of the volumes on this host.
func (dst *volumesTarget) Check(f *check.Findings, inv workerapi.Inventory) {
	checkPaths(f, dst.paths)
	checkTargetVolumes(f, inv, dst.volumes)
	checkFoundHere(f, inv, dst.found)
}

// inspectVolumesTarget examines the directories that the workload's volumes would take on this host. It ignores the leftover
// copies that the move replaces, with their processes. here lists this host's workloads.
func inspectVolumesTarget(ctx context.Context, inv workerapi.Inventory, here []workload.Status) (dst volumesTarget, err error) {
	replaced := map[int]bool{os.Getpid(): true} // the worker may be measuring the directory for another check
	for _, w := range here {
		if inv.Replaces(w) && w.Cgroup != "" {
			members, _ := cgroup.Group(w.Cgroup).Pids()
			for _, pid := range members {
				replaced[pid] = true
			}
		}
	}
	here = slices.DeleteFunc(slices.Clone(here), inv.Replaces)
	if dst.volumes, err = inspectVolumes(ctx, inv.Spec, here, func(pid int) bool { return replaced[pid] }); err != nil {
		return dst, err
	}
	if err := dst.inspectFound(ctx, inv, replaced); err != nil {
		return dst, err
	}
	if dst.paths, err = inspectPaths(ctx, inv, here); err != nil {
		return dst, err
	}
	return dst, measureVolumes(ctx, dst.volumes)
}

// foundFacts describes what a target has at the directory of a discovered volume.
type foundFacts struct {
	dir    string
	users  []use
	mount  string // the mount point under which the directory is, or would be
	remote bool   // other hosts may have that mount too
}

// inspectFound examines the directories that the discovered volumes would take. ignored has the processes that do not count.
func (dst *volumesTarget) inspectFound(ctx context.Context, inv workerapi.Inventory, ignored map[int]bool) error {
	dirs := inv.Spec.Found()
	if len(dirs) == 0 {
		return nil
	}
	host, err := mounts.Own()
	if err != nil {
		return err
	}
	lives := check.Outside(workload.Status{})
	users, err := foreignUsers(ctx, dirs, func(pid int) bool { return !ignored[pid] && lives(pid) })
	if err != nil {
		return err
	}
	for i, dir := range dirs {
		s := foundFacts{dir: dir, users: users[i], mount: "/"}
		if m, ok := host.At(mounts.Resolve(dir)); ok {
			s.mount = m.Mountpoint
			s.remote = slices.Contains(check.Distributed, m.FSType)
		}
		dst.found = append(dst.found, s)
	}
	return nil
}

// checkVacant fails with errs.Conflict if a restore must not replace dir with a discovered volume.
func checkVacant(ctx context.Context, dir string) error {
	var dst volumesTarget
	if err := dst.inspectFound(ctx, workerapi.Inventory{Spec: workload.Spec{}.WithFound([]string{dir})}, nil); err != nil {
		return err
	}
	switch v := dst.found[0]; {
	case len(v.users) > 0:
		return errs.New(errs.Conflict, "%s comes with the service, and is used here by %s", dir, check.Who(ownersOf(v.users))).
			WithNext("stop it, or choose another host")
	case v.remote:
		return errs.New(errs.Conflict, "%s comes with the service, and is on a file system here that other hosts may use", dir).
			WithNext("choose another host")
	}
	return nil
}
