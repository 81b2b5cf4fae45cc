package driver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/hooks"
	"drover/worker/network/netstate"
	"drover/worker/network/sockets"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// networkImage is the file among the images that holds a networking. It is missing if there is nothing to save.
const networkImage = "drover-network.img"

// afterBlackout is how long work that can wait is put off after a dump.
const afterBlackout = 200 * time.Millisecond

// networking is what CRIU's images lack of a tree's network.
type networking struct {
	Namespace *netstate.State   `json:"namespace,omitempty"` // nil unless the tree has a network namespace that CRIU leaves out
	Multicast sockets.Multicast `json:"multicast,omitempty"`
}

// ownAddress returns the address that drover has given the tree's network namespace, or the zero Addr.
func ownAddress(h *resources.Host, spec workload.Spec) netip.Addr {
	if !spec.HasOwnNetwork() {
		return netip.Addr{}
	}
	return h.Address(spec).Addr()
}

func netNSOf(pid int) string { return fmt.Sprintf("/proc/%d/ns/net", pid) }

// dumpNetwork returns the hook that saves the tree's multicast groups, and the configuration of its network namespace.
func dumpNetwork(h *resources.Host, spec workload.Spec) hooks.Dump {
	var ns *netstate.Source // nil unless the namespace is to be saved
	var found networking
	return hooks.Dump{
		Name: hooks.Network,
		Before: func(_ context.Context, req *engine.DumpRequest) error {
			isNetNS := func(external string) bool { return strings.HasPrefix(external, "net[") }
			if !spec.Traits().GivenNetwork && slices.ContainsFunc(req.Options.External, isNetNS) {
				ns = netstate.NewSource(netNSOf(req.Tree.Pid))
				req.Options.Tuns = req.Options.Tuns || ns.HasTuns()
			}
			return nil
		},
		WhileFrozen: func(req engine.DumpRequest) error { return found.save(ns, ownAddress(h, spec), req) },
		After: func(req engine.DumpRequest, _ engine.Hold) error {
			if found.Namespace == nil {
				return nil
			}
			return image.DetachTuns(files.Through(req.Images), found.Namespace.Attached())
		},
		Cleanup: func(error) {
			if ns != nil {
				time.AfterFunc(afterBlackout, ns.Close)
			}
		},
	}
}

// save reads the networking of the frozen tree, and writes it to the images. ns may be nil; own is from ownAddress.
func (found *networking) save(ns *netstate.Source, own netip.Addr, req engine.DumpRequest) error {
	pids, err := cgroup.Group(req.Tree.Cgroup).Pids()
	if err != nil {
		return err
	}
	if ns != nil {
		if found.Namespace, err = ns.Read(own, pids); err != nil {
			return err
		}
		if err := found.Namespace.Refusal(); err != nil {
			return err
		}
	}
	if found.Multicast, err = sockets.ReadMulticast(pids); err != nil || ns == nil && len(found.Multicast) == 0 {
		return err
	}
	return writeImage(req.Images, networkImage, found)
}

// restoreNetwork returns the hook that restores what dumpNetwork has saved. It configures the namespace before CRIU makes
// the sockets, which depend on that, and sets the rest once the processes exist.
func restoreNetwork(h *resources.Host, spec workload.Spec) hooks.Restore {
	var found networking
	var target *netstate.Target
	return hooks.Restore{
		Name: hooks.Network,
		EngineReady: func(req engine.RestoreRequest) (err error) {
			if ns := inheritedNetNS(req.Inherit); ns != "" && !spec.Traits().GivenNetwork {
				target, err = netstate.NewTarget(ns, ownAddress(h, spec))
			}
			return err
		},
		ImagesReady: func(req engine.RestoreRequest) error {
			if err := readImage(req.Images, networkImage, &found); err != nil || found.Namespace == nil {
				return err
			}
			if target == nil {
				return errs.New(errs.Invalid, "the images are of a service with a network of its own, and it has none here")
			}
			missed, err := target.Configure(found.Namespace)
			warnOfMissed(h, spec.Name, missed)
			return err
		},
		After: func(req engine.RestoreRequest, hold engine.Hold) error {
			return found.finish(target, hold.Pid(), cgroup.Group(req.Cgroup))
		},
	}
}

// finish restores the parts of the networking that need the tree's processes. pid is the root of the tree.
func (found *networking) finish(target *netstate.Target, pid int, g cgroup.Group) error {
	if found.Namespace == nil && len(found.Multicast) == 0 {
		return nil
	}
	pids, err := g.Pids()
	if err == nil && found.Namespace != nil {
		err = errors.Join(found.Namespace.Attach(pids), target.Protect(netNSOf(pid), found.Namespace))
	}
	if err != nil {
		return err
	}
	return found.Multicast.Apply(pids)
}
