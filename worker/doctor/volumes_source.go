package doctor

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/execs"
	"drover/worker/files/mirror"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/tree/cgroup"
)

// weighVolumes records in the inventory how many bytes a move copies for each volume, and in total.
func weighVolumes(ctx context.Context, tree *check.Tree) (err error) {
	tree.VolumeOwners = volumes.NewIDs()
	if tree.Inv.Weights, tree.VolumeNames, err = weigh(ctx, tree.Spec, tree.VolumeOwners); err != nil {
		return err
	}
	for _, bytes := range tree.Inv.Weights {
		tree.Inv.Dirty += bytes
	}
	return nil
}

// inspectVolumesSource checks what else on this host uses the workload's volumes.
func inspectVolumesSource(ctx context.Context, tree *check.Tree, w workload.Status, here []workload.Status) error {
	pids, _ := cgroup.Group(w.Cgroup).Pids()
	for _, pid := range pids {
		tree.Members[pid] = true
	}
	isKnown := func(pid int) bool { return tree.Belongs(pid) || execs.Has(w.Name, pid) || tree.InJob(pid) }
	all, err := inspectVolumes(ctx, tree.Spec, here, isKnown)
	if err != nil {
		return err
	}
	if err := checkCommonVolumes(tree, all, here); err != nil {
		return err
	}
	f := &tree.Findings
	checkSourceVolumes(f, all, here)
	checkSingleFiles(tree, f)
	for _, v := range all {
		if v.origin != nil {
			if tree.Inv.Carried == nil {
				tree.Inv.Carried = map[string]workerapi.Origin{}
			}
			tree.Inv.Carried[v.dir] = *v.origin
		}
	}
	return nil
}

// checkSingleFiles lists the volumes that are single files, and refuses those that could not be mounted as they are
// now.
func checkSingleFiles(tree *check.Tree, f *check.Findings) {
	root := tree.Procs[0].Pid
	for _, v := range tree.Spec.Volumes {
		if v.Shared || !volumes.IsFile(v.Host) {
			continue
		}
		tree.Inv.SingleFiles = append(tree.Inv.SingleFiles, v.Host)
		switch {
		case tree.UsesPlaceholder:
			table, _ := mounts.Of(strconv.Itoa(root)) // a tree that has ended has none
			if m, ok := table.At(v.Inside); ok && m.Mountpoint == v.Inside {
				f.Refuse("volumes", "have the unit name the directory that it is in, in ReadWritePaths= and the like",
					"the sandbox has a mount for the file %s, which another host cannot make before the file is there", v.Host)
				f.OnlyLive()
			}
		case tree.Spec.Traits().Sandboxed && !v.Found:
			ours, err1 := os.Stat(v.Host)
			if its, err2 := os.Stat(proc.Path(root, "root") + v.Inside); err1 != nil || err2 != nil || !os.SameFile(ours, its) {
				f.Refuse("volumes", "drover restart "+tree.Spec.Name, "%s was replaced on this host, and the service still has the earlier file at %s", v.Host, v.Inside)
				f.OnlyLive()
			}
		}
	}
}

// weigh returns the bytes to copy for each volume, by directory. Holes do not count, and hard links count once. It adds
// the owners of all files to owners.
func weigh(ctx context.Context, spec workload.Spec, owners volumes.IDs) (weights map[string]int64, names int, _ error) {
	weights = map[string]int64{}
	for _, v := range spec.Volumes {
		if v.Shared || volumes.IsInner(v, spec.Volumes) {
			continue
		}
		counted := map[check.Inode]bool{}
		add := func(path string, d fs.DirEntry, err error) error {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			names++
			var st unix.Stat_t
			if err != nil || unix.Lstat(path, &st) != nil {
				return nil //nolint:nilerr // what cannot be read now is found when it is carried
			}
			owners.Add(int(st.Uid), int(st.Gid))
			if !d.Type().IsRegular() || counted[check.Inode{Dev: st.Dev, Ino: st.Ino}] {
				return nil
			}
			if st.Nlink > 1 {
				counted[check.Inode{Dev: st.Dev, Ino: st.Ino}] = true
			}
			weights[v.Host] += min(st.Size, st.Blocks*512)
			return nil
		}
		for _, member := range volumes.Members(v.Host) {
			if err := walkDeep(member, 0, add); err != nil {
				return nil, 0, errs.Wrap(err, "add up volume %s", v.Host)
			}
		}
	}
	return weights, names, nil
}

// walkDeep is filepath.WalkDir for trees whose paths may be too long for the kernel. f then gets them through a descriptor.
// above is the length of the path that top stands for.
func walkDeep(top string, above int, f fs.WalkDirFunc) error {
	const longest = unix.PathMax - unix.NAME_MAX - 2 // of a directory in which every name can be reached
	return filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() || len(path) <= longest {
			return f(path, d, err)
		}
		length := above + len(path) - len(top)
		if length > mirror.MaxPath-unix.PathMax {
			return errs.New(errs.Refused, "it has directories nested so deep that a path has over %d bytes", length).
				WithNext("find them with `find VOLUME -mindepth 400 -prune`, and remove them or pack them into an archive")
		}
		dir, err := os.Open(path)
		if err != nil {
			return f(path, d, err)
		}
		defer dir.Close()
		return cmp.Or(walkDeep(osfile.Path(dir)+"/", length, f), fs.SkipDir)
	})
}
