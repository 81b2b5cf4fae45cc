package container

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/network"
	"drover/worker/network/sockets"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// These files among the images hold entries of the host's connection tracker, without which the target would not forward
// the packets of a container's open connections.
const (
	flowsImage    = "drover-flows.img"     // connections to its published ports, at its own address or another member's
	setFlowsImage = "drover-set-flows.img" // connections with the other members of its set
)

// DumpHooks implements driver.Source. The dump saves the container's forwarded connections, and fails if a process would
// be left behind. A move also waits for the container's last output before it copies the log.
func (source) DumpHooks(h *resources.Host, r records.Record) []hooks.Dump {
	c, addr := r.Place.Container, h.Address(r.Spec).Addr()
	all := []hooks.Dump{{
		Name: hooks.Container,
		WhileFrozen: func(req engine.DumpRequest) error {
			return errors.Join(saveFlows(c, addr, req), saveSetFlows(c, req), noSessions(req.Tree))
		},
	}}
	if r.Role == migration.Source {
		all = append(all, hooks.Dump{Name: hooks.ContainerLog, BeforeCopy: func(ctx context.Context) {
			supervisor.ManagerOf(c.Manager).Mover.AwaitLog(ctx, *c)
		}})
	}
	return all
}

// saveFlows writes flowsImage for a container whose workload has the address addr. Those of a shared network go with its owner.
func saveFlows(c *manager.Container, addr netip.Addr, req engine.DumpRequest) (err error) {
	var flows []network.Flow
	if c.NetNS() != "" && c.NetworkOwner == "" {
		if flows, err = sockets.PublishedFlows(c.NetNS(), addr, req.Options); err != nil {
			return err
		}
	}
	b, err := json.Marshal(slices.DeleteFunc(flows, network.Flow.Over))
	return errors.Join(err, os.WriteFile(filepath.Join(files.Through(req.Images), flowsImage), b, 0o600))
}

// saveSetFlows writes setFlowsImage, if the container has such connections.
func saveSetFlows(c *manager.Container, req engine.DumpRequest) error {
	if c.NetNS() == "" {
		return nil
	}
	flows, err := sockets.SetFlows(c.NetNS(), req.Options)
	if err != nil || len(flows) == 0 {
		return err
	}
	b, err := json.Marshal(flows)
	return errors.Join(err, os.WriteFile(filepath.Join(files.Through(req.Images), setFlowsImage), b, 0o600))
}

// noSessions refuses a container with a process that was started from outside: it would die with the source.
func noSessions(t engine.Tree) error {
	pids, err := cgroup.Group(t.Cgroup).Pids()
	for _, pid := range pids {
		if p, err := proc.Stat(pid); err == nil && pid != t.Pid && !slices.Contains(pids, p.Parent) {
			return errs.New(errs.Conflict, "process %d (%s) is an exec session or a health check: %w", pid, p.Comm, engine.ErrMoment).
				WithNext("try again when it has ended")
		}
	}
	return err
}

// RestoreHooks implements driver.Arrival. The restore waits until the manager has created the container, and puts the tree
// into that container's cgroup, root and network.
func (s *arrival) RestoreHooks() []hooks.Restore {
	var created *manager.Arrival
	var forwarding errgroup.Group // CRIU does not need the flows, which take about 10 µs each
	return []hooks.Restore{{
		Name: hooks.Container,
		Before: func(ctx context.Context, req *engine.RestoreRequest) (err error) {
			if created, err = s.importer.take(ctx); err != nil {
				return err
			}
			if group := created.Container().Cgroup; group != "" {
				req.Cgroup = filepath.Join(s.Host.Mount, group)
			}
			req.Options.Root, req.Options.External = created.Root, append(created.External(req.Cgroup), s.StagedTmpfs()...)
			maps.Copy(req.Inherit, created.Inherit) // in place, so that earlier hooks in restoreOrder see the network namespace
			return nil
		},
		EngineReady: func(engine.RestoreRequest) error {
			close(s.importer.ready)
			return nil
		},
		ImagesReady: func(req engine.RestoreRequest) error {
			if !req.Options.ClosedTCP {
				forwarding.Go(func() error {
					return errors.Join(addFlows(s.addr(), created, req.Images), addSetFlows(created.Addresses, req.Images))
				})
			}
			return s.place(created, req)
		},
		After: func(engine.RestoreRequest, engine.Hold) error {
			return errors.Join(forwarding.Wait(), created.Placed())
		},
		Cleanup: func(err error) {
			_ = forwarding.Wait() // After has reported it, or the restore has failed before
			go created.Close()    // closing a mount waits for an RCU grace period
			s.importer.err = err
			close(s.importer.over)
		},
	}}
}

// place gives the created container its addresses, and the files that were received for it.
func (s *arrival) place(created *manager.Arrival, req engine.RestoreRequest) error {
	if len(created.Renumbered) > 0 {
		if err := renumber(created, req.Images); err != nil {
			return err
		}
	}
	return errors.Join(created.Place(), s.sameVolumes())
}

// renumber gives the sockets in the images the container's new addresses. The clients of published ports never see those.
func renumber(a *manager.Arrival, images *os.File) error {
	if err := image.Renumber(files.Through(images), a.Renumbered); err != nil {
		return err
	}
	connections, err := image.Connections(files.Through(images))
	if err == nil {
		_ = network.Prime(osfile.Path(a.Inherit[manager.NetKey]), connections) // without it they are only slower at first
	}
	return err
}

// sameVolumes fails if a volume's directory was replaced after its files were received.
func (s *arrival) sameVolumes() error {
	for _, v := range s.Record.Place.Volumes {
		if v.Shared {
			continue
		}
		dir, err := v.OpenDir()
		if err != nil {
			return err
		}
		dir.Close()
	}
	return nil
}

// addFlows forwards the connections that the source has forwarded to the container. addr is the workload's address.
func addFlows(addr netip.Addr, created *manager.Arrival, images *os.File) error {
	former := slices.Collect(maps.Keys(created.Renumbered))
	for _, p := range created.Addresses {
		former = append(former, p.Addr())
	}
	var flows []network.Flow
	b, err := os.ReadFile(filepath.Join(files.Through(images), flowsImage))
	if err == nil {
		flows, err = network.ParseFlows(b, addr, former)
	}
	if err != nil {
		return errs.New(errs.Invalid, "read %s: %w", flowsImage, err)
	}
	ofOthers := map[netip.Addr]bool{}
	for i, f := range flows {
		flows[i].Inner = netip.AddrPortFrom(cmp.Or(created.Renumbered[f.Inner.Addr()], f.Inner.Addr()), f.Inner.Port())
		if f.Public.Addr() != addr {
			ofOthers[f.Public.Addr()] = true
		}
	}
	if err := network.AddFlows(flows); err != nil {
		return err
	}
	for public := range ofOthers { // afterwards, to notice that the other member has been discarded with its fence
		if err := network.FenceFlows(public); err != nil {
			return errors.Join(err, network.DeleteFlows(flows))
		}
	}
	return nil
}

// addSetFlows tracks the connections between a container and the other members of its set, as the source has.
func addSetFlows(container []netip.Prefix, images *os.File) error {
	var flows []network.Flow
	b, err := os.ReadFile(filepath.Join(files.Through(images), setFlowsImage))
	if err == nil {
		flows, err = network.ParseFlowsOf(b, container)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errs.New(errs.Invalid, "read %s: %w", setFlowsImage, err)
	}
	return network.AddFlows(flows)
}
