package check

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"drover/engine"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/driver/container/manager"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// These bound an inventory, which is sent over the network: a hostile tree must not make it endless.
const (
	MaxProcesses = 4096
	MaxFiles     = 10_000
	MaxListeners = 10_000
)

// Tree is what all topics share while they inspect one process tree on its current host: the tree's description, and
// the results so far. Only one goroutine uses it.
type Tree struct {
	Spec      workload.Spec
	Procs     []Process       // the root first, and parents before their children
	Members   map[int]bool    // the host's pids of the tree's processes, including some that were forked after Procs was read
	Container *manager.Report // what the container manager says; nil if it was not asked or this is no container
	Sandbox   driver.Sandbox  // the service's systemd sandbox; zero unless UsesPlaceholder
	// InJob reports whether a process is part of a running job of the workload. It ends before the tree is frozen.
	InJob func(pid int) bool

	HasKernelThread bool
	IsService       bool // the tree is in the cgroup of a systemd service
	// UsesPlaceholder is true for a hardened service. The target's systemd builds the sandbox around a placeholder
	// process, and the tree is restored into that sandbox.
	UsesPlaceholder bool
	// InGivenPidNS is true if an earlier restore has put the tree into a pid namespace because its pids were taken.
	InGivenPidNS bool
	// CanInject is true if a restore on this architecture can make the tree's processes issue system calls.
	CanInject bool

	Inv          workerapi.Inventory // what a target must know of the tree; its findings are collected in Findings
	Findings     Findings
	Suspects     Suspects
	VolumeNames  int         // how many entries the volumes have that a move copies
	VolumeOwners volumes.IDs // of those entries

	tables       map[string]mounts.Table // the cache of MountsOf, by mount namespace
	unrestorable []Owner                 // recorded by NeedsInjection
}

// NewTree returns a Tree whose processes are not yet listed.
func NewTree(spec workload.Spec) *Tree {
	return &Tree{
		Spec: spec, Members: map[int]bool{}, InJob: func(int) bool { return false }, CanInject: inject.Supported,
		Suspects: Suspects{counts: map[*Blocker]int{}}, tables: map[string]mounts.Table{},
	}
}

// Inventory returns the inventory with the findings so far.
func (tree *Tree) Inventory() workerapi.Inventory {
	inv := tree.Inv
	inv.Findings = tree.Findings.List
	return inv
}

// ListProcesses fills Procs and Members. It fails with engine.ErrGone if the root has exited.
func (tree *Tree) ListProcesses(root int) (err error) {
	if tree.Procs, err = TreeOf(root); err != nil {
		return err
	}
	if len(tree.Procs) == 0 {
		return errs.New(errs.NotFound, "%w", engine.ErrGone)
	}
	for _, p := range tree.Procs {
		tree.Members[p.Pid] = true
	}
	return nil
}

// Pids returns the tree's processes, as this host sees them. The root comes first.
func (tree *Tree) Pids() []int {
	pids := slices.Sorted(maps.Keys(tree.Members))
	if i := slices.IndexFunc(pids, func(pid int) bool { return len(tree.Procs) > 0 && pid == tree.Procs[0].Pid }); i > 0 {
		pids[0], pids[i] = pids[i], pids[0]
	}
	return pids
}

// CurrentProcs lists the tree's processes again. It returns none if the tree is gone.
func (tree *Tree) CurrentProcs() []Process {
	procs, _ := TreeOf(tree.Procs[0].Pid)
	return procs
}

// Belongs reports whether a process is in the tree, even if it was forked during the inspection. A process that has
// exited counts too, because it cannot stay behind.
func (tree *Tree) Belongs(pid int) bool {
	return tree.Members[pid] || len(tree.Procs) > 0 && descends(pid, tree.Procs[0].Pid) || !IsLiving(pid)
}

// ReadSandbox records whether the tree is a systemd service, and whether another host's systemd can rebuild its
// sandbox.
func (tree *Tree) ReadSandbox(t engine.Tree) {
	if !tree.Spec.Traits().MayBeService {
		return
	}
	tree.IsService = strings.HasSuffix(t.Cgroup, ".service")
	var living []int
	for _, p := range tree.Procs {
		if proc.Namespace(p.Pid, "mnt") != "" {
			living = append(living, p.Pid)
		}
	}
	if s := driver.SandboxOf(t.Pid); tree.IsService && s.FitsPlaceholder(living) {
		tree.Sandbox, tree.UsesPlaceholder = s, true
	}
}

// HasOwnMounts reports whether CRIU dumps and restores the tree's mount namespace. It does not if systemd or drover
// builds that namespace on the target.
func (tree *Tree) HasOwnMounts() bool {
	return tree.Inv.OwnMountNS && !tree.UsesPlaceholder && !tree.InGivenPidNS
}

// MountsOf returns the mounts of a process's namespace, nil if it has ended.
func (tree *Tree) MountsOf(p *Process) mounts.Table {
	ns := proc.Namespace(p.Pid, "mnt")
	if tree.tables[ns] == nil {
		tree.tables[ns], _ = mounts.Of(strconv.Itoa(p.Pid))
	}
	return tree.tables[ns]
}

// HostPath translates a path in the container to the host's path, if the file is in a bind mount that stays on the
// host. It returns "" for a file that moves with the container.
func (tree *Tree) HostPath(path string) string {
	in := manager.Bind{Carried: true}
	for _, b := range tree.Container.Binds {
		if len(b.Inside) > len(in.Inside) && mounts.Below(b.Inside, path) {
			in = b
		}
	}
	if in.Carried {
		return ""
	}
	return in.Host + strings.TrimPrefix(path, in.Inside)
}

// NeedsInjection records state that CRIU loses, and that drover restores by making the process issue system calls.
// CheckInjection refuses it where that is not possible.
func (tree *Tree) NeedsInjection(o Owner) {
	if !tree.CanInject {
		tree.unrestorable = append(tree.unrestorable, o)
	}
}

// CheckInjection refuses a tree with state that needs injected system calls, where those are not supported.
func (tree *Tree) CheckInjection(f *Findings) {
	if len(tree.unrestorable) > 0 {
		f.Refuse("descriptors", "stop the service and start it on the other host",
			"process %s would lose %s, which drover restores only on x86-64 and arm64", tree.unrestorable[0], tree.unrestorable[0].What)
	}
}
