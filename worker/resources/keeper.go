package resources

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/keeper"
	"drover/worker/network/routed"
	"drover/worker/records"
)

// KeeperDir returns the directory of a workload's keeper.
func (h *Host) KeeperDir(name string) keeper.Dir {
	return keeper.Dir(filepath.Join(h.RunDir, "keepers", name))
}

// Keeper returns a client for a workload's keeper, which may not be running.
func (h *Host) Keeper(name string) keeper.Keeper {
	if h.NewKeeper != nil {
		return h.NewKeeper(name)
	}
	return &keeper.Client{Dir: h.KeeperDir(name), Binary: h.Binary, FailedLog: cmp.Or(h.DrillLog, h.FailedLog(name))}
}

// FailedLog returns the path of CRIU's log of a workload's last failed dump or restore. It is not in the keeper's
// directory, which a target removes when a restore has failed.
func (h *Host) FailedLog(name string) string { return filepath.Join(h.RunDir, "failed", name+".log") }

// Spawn returns a client for the workload's keeper, starting one if none is alive. A replacement watches the same tree.
func (h *Host) Spawn(ctx context.Context, s workload.Spec, p records.Place) (keeper.Keeper, error) {
	defer h.lockSpawning(s.Name)()
	if p.Root != "" { // a worker may have died before it made the root, or after it removed it
		if err := os.MkdirAll(p.Root, 0o700); err != nil {
			return nil, err
		}
	}
	names := "" // the namespace in which the keeper forwards DNS queries; an isolated one must have none
	if a := h.Address(s); a.Connected() {
		names = a.NetNS()
	}
	cluster := ""
	if _, ok := s.Routed(); ok && names != "" {
		cluster = routed.NamesFile(h.RunDir)
	}
	k := h.Keeper(s.Name)
	err := k.Spawn(ctx, keeper.Config{
		Workload: s.Name, Cgroup: p.Cgroup, Rootfs: Rootfs(p.Rooted(s)), Names: names, CRIU: h.CRIU, Debug: h.Debug,
		Apart: s.Traits().Apart, OwnPids: p.PidCounter != 0, Cluster: cluster,
	})
	if err != nil {
		return nil, err
	}
	return k, nil
}

func (h *Host) lockSpawning(name string) (unlock func()) {
	lock, _ := h.spawning.LoadOrStore(name, &sync.Mutex{})
	lock.(*sync.Mutex).Lock()
	return lock.(*sync.Mutex).Unlock
}

// QuitKeeper ends the keeper of a tree that lives on, and waits until the keeper is gone. It blocks Spawn meanwhile:
// the code that watches the tree replaces a missing keeper at once, and QuitKeeper would mistake the new keeper for the
// old.
func (h *Host) QuitKeeper(ctx context.Context, name string) error {
	defer h.lockSpawning(name)()
	ctx, cancel := context.WithTimeout(ctx, EndTime)
	defer cancel()
	return h.Keeper(name).Leave(ctx)
}

// TmpfsDir returns where a tree's tmpfs mounts are staged before its restore, in the keeper's mount namespace.
func (h *Host) TmpfsDir(name string) string {
	return filepath.Join(string(h.KeeperDir(name)), "tmpfs")
}

// Staging returns a function that finds the place where a tree's tmpfs mounts are staged. It keeps to the first keeper
// that answers, because a replacement would not have the received files.
func (h *Host) Staging(name string) func(context.Context) (files.TmpfsPlace, error) {
	var known atomic.Int64
	return func(ctx context.Context) (files.TmpfsPlace, error) {
		if known.Load() == 0 {
			pid, err := h.Keeper(name).Pid(ctx)
			if err != nil {
				return files.TmpfsPlace{}, err
			}
			known.Store(int64(pid))
		}
		return files.TmpfsPlace{Pid: int(known.Load()), Dir: h.TmpfsDir(name)}, nil
	}
}
