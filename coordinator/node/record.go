// Package node has what all parts of one coordinator share: its copy of the record, its connections, and who is
// calling. It has no state of a leader. Start with Node.
package node

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"sync"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/transfer/link"
)

// Node is this coordinator as a member of Raft.
type Node struct {
	*consensus.Node
	Name string
	Log  *slog.Logger
	Pool *link.Pool // connections to hosts and other coordinators
	Dial link.DialFunc
}

// Self returns this coordinator's name for the audit trail.
func (n *Node) Self() string { return pki.Coordinator(n.Name).String() }

// Peer returns the client for calls to another coordinator.
func (n *Node) Peer(name, address string) *http.Client {
	return n.Pool.HTTP(address, pki.Coordinator(name).String())
}

// Record proposes a change in the caller's name.
func (n *Node) Record(ctx context.Context, change record.Change) error {
	_, err := n.Propose(ctx, By(ctx), change)
	return err
}

// RunAll runs loops in parallel, and returns when all have ended.
func RunAll(ctx context.Context, loops ...func(context.Context)) {
	var all sync.WaitGroup
	for _, loop := range loops {
		all.Go(func() { loop(ctx) })
	}
	all.Wait()
}

// UpgradeUnfinished returns the error for a feature that the cluster lacks while its level is protocol.Previous.
func UpgradeUnfinished(feature string) error {
	return errs.New(errs.Conflict, "%s needs this release of drover on all coordinators and hosts", feature).
		WithNext("upgrade those that drover status names")
}

// Maintenances returns the maintenances of the record, the oldest first.
func (n *Node) Maintenances() (all []api.Maintenance) {
	n.Read(func(s *record.State) { all = s.Maintenances })
	return all
}

// HostsOut returns the maintenance that is at work on each host.
func (n *Node) HostsOut() (out map[string]string) {
	n.Read(func(s *record.State) { out = s.HostsOut() })
	return out
}

// Hosts returns the hosts of the record, sorted by name.
func (n *Node) Hosts() (all []record.Host) {
	n.Read(func(s *record.State) { all = Sorted(s.Hosts) })
	return all
}

// Host returns a host's record, or errs.NotFound.
func (n *Node) Host(name string) (h record.Host, err error) {
	n.Read(func(s *record.State) { h, err = Find(s.Hosts, "host", name, "drover list hosts") })
	if err != nil {
		return h, errs.New(errs.NotFound, "%w", err).WithCode(errs.NoSuchHost)
	}
	return h, nil
}

// Workload returns a workload's record, or errs.NotFound.
func (n *Node) Workload(name string) (w record.Workload, err error) {
	n.Read(func(s *record.State) { w, err = Find(s.Workloads, "service", name, "drover list") })
	return w, err
}

// Migration returns a migration's record, or errs.NotFound.
func (n *Node) Migration(id migration.ID) (m record.Migration, err error) {
	n.Read(func(s *record.State) { m, err = Find(s.Migrations, "migration", id, "drover list moves") })
	return m, err
}

// Find returns the thing of that kind and name, or errs.NotFound with the command that lists them.
func Find[K ~string, V any](all map[K]V, kind string, name K, list string) (V, error) {
	v, ok := all[name]
	if !ok {
		return v, errs.New(errs.NotFound, "no %s is called %q", kind, name).WithNext("%s", list)
	}
	return v, nil
}

// Sorted returns a map's values in the order of its keys.
func Sorted[K cmp.Ordered, V any](m map[K]V) []V {
	out := make([]V, 0, len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[k])
	}
	return out
}

// NoLeader returns the error for having no known leader. It lists the known coordinators.
func (n *Node) NoLeader() error {
	var others []string
	for _, s := range n.Servers() {
		others = append(others, s.Name)
	}
	return errs.New(errs.Unavailable, "no coordinator leads: %s was asked, of %v", n.Name, others).
		WithNext("try again; if it stays so, see that a majority of the coordinators runs")
}

// RefuseCordoned returns an error if the host is cordoned, and so may not receive workloads.
func (n *Node) RefuseCordoned(host string) (err error) {
	n.Read(func(s *record.State) { err = s.RefuseCordoned(host) })
	return err
}

// Observe records an observed change of a workload. A conflict means that another observer has recorded it already.
func (n *Node) Observe(ctx context.Context, change record.Change) error {
	err := n.Record(ctx, change)
	if errs.KindOf(err) == errs.Conflict {
		return nil
	}
	return err
}

// CheckHosts refuses a call that names no host, or one that does not exist.
func (n *Node) CheckHosts(hosts []string) error {
	if len(hosts) == 0 {
		return errs.New(errs.Invalid, "no host is named")
	}
	for _, name := range hosts {
		if _, err := n.Host(name); err != nil {
			return err
		}
	}
	return nil
}
