package doctor

import (
	"path/filepath"
	"slices"

	"drover/internal/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/mounts"
	"drover/worker/internal/files/volumes"
)

// sharersOf returns the other workloads with which a directory could move in a set; see volumes.Company.
func sharersOf(name, dir string, here []workload.Status, m mounts.Table) (all []workload.Status) {
	plain := func(dir string) bool { return mounts.Resolve(dir) == filepath.Clean(dir) && !volumes.IsFile(dir) }
	for _, w := range here {
		hinders := func(v workload.Volume) bool {
			one := w.Spec
			one.Volumes = []workload.Volume{v}
			mountedIn := v.Inside != v.Host && mounts.Below(dir, filepath.Join("/", w.Spec.Rootfs, v.Inside))
			return volumes.Meets(m, one, dir) && (v.Shared || mountedIn || !plain(v.Host) || !volumes.Nested(filepath.Clean(v.Host), filepath.Clean(dir)))
		}
		if w.Name != name && mayMove(w) && volumes.Meets(m, w.Spec, dir) && plain(dir) && !slices.ContainsFunc(w.Spec.Volumes, hinders) {
			all = append(all, w)
		}
	}
	return all
}

// mayMove reports whether a workload has a tree that is this host's.
func mayMove(w workload.Status) bool {
	return w.Pid != 0 && w.Cgroup != "" && alive(w.State) && w.State != workload.Fenced
}

// besides returns the workloads and the uses that are not those of the sharers.
func besides(sharers, here []workload.Status, uses []use) ([]workload.Status, []use) {
	for _, w := range sharers {
		here = slices.DeleteFunc(slices.Clone(here), func(o workload.Status) bool { return o.Name == w.Name })
		stranger := outside(w)
		uses = slices.DeleteFunc(uses, func(u use) bool { return !stranger(u.pid) })
	}
	return here, uses
}

// judgeCommonVolumes ties the tree to the workloads with which it has a volume in common, and takes them out of the facts.
func (l *inspection) judgeCommonVolumes(all []volumeFacts, here []workload.Status) error {
	m, err := mounts.Own()
	if err != nil {
		return err
	}
	for i, v := range all {
		sharers := sharersOf(l.spec.Name, v.dir, here, m)
		var rest []workload.Status
		rest, all[i].users = besides(sharers, here, v.users)
		all[i].others = neighbours(l.spec.Name, v.dir, rest, m)
		for _, w := range sharers {
			f := &findings{host: l.inv.Host}
			f.warn(workerapi.CheckSet, "move both to the same host", "%s and %s have a volume in common", min(l.spec.Name, w.Name), max(l.spec.Name, w.Name))
			f.no("volumes", "move it together with "+w.Name+", by --with", "the directory of volume %s also has a volume of workload %s", v.dir, w.Name)
			for _, finding := range f.list {
				if finding.With = w.Name; !slices.Contains(l.inv.Findings, finding) {
					l.inv.Findings = append(l.inv.Findings, finding)
				}
			}
		}
	}
	return nil
}
