// Package resources creates and removes what a tree has on its host: volumes, root, mount points, address, keeper and
// images. The drivers combine these steps. Start with Host.Make and Host.TearDown.
package resources

import (
	"context"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/google/nftables"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/startfiles"
	"drover/worker/host/accounts"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
	"drover/worker/network"
	"drover/worker/network/address"
	"drover/worker/network/routed"
	"drover/worker/network/sockets"
	"drover/worker/records"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/settings"
)

// Host creates and removes what trees have on one host. Its fields are set before the first call.
type Host struct {
	Store  *records.Store
	Asides *Asides
	Roots  *RootCache
	RunDir string // keepers, images and network namespaces; lost in a reboot
	Mount  string // of cgroup v2
	CRIU   string // path of criu, "" looks in PATH
	Binary string // drover's executable, for keepers; "" is the running one
	Debug  bool
	Log    *slog.Logger
	Prober *network.Prober
	Router *routed.Router // nil if the host has no cluster networks
	// CRIUConnections leaves all connections of restore points to CRIU. See package conns.
	CRIUConnections bool
	// CRIUTasks does the same for threads and processes. See package tasks.
	CRIUTasks bool
	// Hidden are the worker's directories, whose mounts trees do not see.
	Hidden []string
	// Peers groups the worker's own Host with the Hosts of its drills (trial restores). Drill says that this Host is a
	// drill's.
	Peers *Peers
	Drill bool
	// DrillLog is, for a drill's Host, the FailedLog path of the original workload. A log there outlasts the drill's
	// directories.
	DrillLog string
	// DrillFiles are the start files that a drill's copy sees in place of this host's.
	DrillFiles startfiles.Set
	// DrillLocal puts the local files that it sees into a view of this host. It is set in every drill.
	DrillLocal func(view string)
	// DrillAccounts are the accounts that it sees besides this host's.
	DrillAccounts accounts.Table
	// DrillLinks are the links to volumes that a drill's copy sees in place of this host's files.
	DrillLinks []workerapi.VolumeLink
	// DrillPidTaken says that a drill's restore has failed because a pid was taken after its keeper had started.
	DrillPidTaken atomic.Bool

	// Wants returns the programs or root that this host lacks for an incoming tree. Vacant fails if a restore must not
	// replace dir with a discovered directory. Both may be nil.
	Wants  func(ctx context.Context, inv workerapi.Inventory) (*workerapi.Wanted, error)
	Vacant func(ctx context.Context, dir string) error
	// NewKeeper and NewAddress replace the real ones in tests of moves. Both may be nil.
	NewKeeper  func(name string) keeper.Keeper
	NewAddress func(workload.Spec) address.Address
	// Go runs work in the background, until the worker ends.
	Go func(work func(context.Context))
	// LeavesNetwork is called before a workload's network namespace is deleted.
	LeavesNetwork func(name string)

	// Addresses and Barriers remember what the workloads should have in the network.
	Addresses address.Ledger
	Barriers  sockets.Barriers

	spawning   sync.Map   // a *sync.Mutex for each workload, so that a hung keeper blocks no other
	udpBuffers sync.Map   // a *grownBuffers for each workload whose UDP buffers are enlarged
	linking    sync.Mutex // guards the list of links to volumes
	outdating  sync.Mutex // guards the list of outdated copies
	departures sync.Mutex // guards the list of set members that have left their common volumes
}

// NetNSDir returns the directory of the workloads' network namespaces.
func NetNSDir(runDir string) string { return filepath.Join(runDir, "netns") }

// Address returns a workload's address on this host.
func (h *Host) Address(s workload.Spec) address.Address { return h.AddressHost().Of(s) }

// AddressHost returns what the addresses need of this host.
func (h *Host) AddressHost() address.Host {
	return address.Host{Dir: NetNSDir(h.RunDir), Prober: h.Prober, Router: h.Router, Ledger: &h.Addresses, Log: h.Log, Go: h.Go, New: h.NewAddress}
}

// AddressFree refuses a workload whose address this host or another machine in its network has already. A tree in the
// host's network may use one of the host's own.
func (h *Host) AddressFree(ctx context.Context, s workload.Spec) error {
	if !s.HasOwnNetwork() {
		return nil
	}
	return address.Free(ctx, h.Address(s), s)
}

// Disconnect removes the address and its fence from this host.
func (h *Host) Disconnect(ctx context.Context, s workload.Spec) error {
	if s.HasOwnNetwork() {
		h.LeavesNetwork(s.Name)
	}
	return h.Address(s).Detach(ctx)
}

// RemoveLock removes a dump's network lock from the host's network. For a tree with its own namespace it does nothing,
// because that is deleted as a whole. table is a criu.LockName: the beginning of the table's name.
func (h *Host) RemoveLock(s workload.Spec, table string) error {
	if s.HasOwnNetwork() || table == "" {
		return nil
	}
	c, err := nftables.New()
	if err != nil {
		return errs.New(errs.Failed, "open nftables: %w", err)
	}
	tables, err := c.ListTablesOfFamily(nftables.TableFamilyINet)
	if err != nil {
		return errs.New(errs.Failed, "list nft tables: %w", err)
	}
	for _, t := range tables {
		if strings.HasPrefix(t.Name, table) {
			c.DelTable(c.AddTable(t)) // with the add, deleting one that has just gone is not an error
		}
	}
	return errs.WrapAs(errs.Failed, c.Flush(), "remove CRIU's network lock %s", table)
}

// Sees lists the host mounts that are visible to a tree of that spec, excluding those in drover's own directories.
func (h *Host) Sees(s workload.Spec) ([]string, error) {
	return mounts.HostMounts(s, h.Hidden...)
}

// PrepareLimits enables the cgroup controllers for an incoming tree's limits, and returns the limits that drover must
// set. In a service's cgroup, the manager sets them.
func (h *Host) PrepareLimits(r records.Record, l settings.Limits) settings.Limits {
	own := cgroup.For(h.Mount, r.Spec.Name)
	if r.Place.Cgroup != string(own) {
		return nil
	}
	l.Prepare(own)
	return l
}

// InCgroup reports whether a process is in that cgroup.
func (h *Host) InCgroup(pid int, group string) bool {
	path, err := cgroup.Of(strconv.Itoa(pid))
	return err == nil && filepath.Join(h.Mount, path) == group
}
