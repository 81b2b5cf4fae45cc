package treestate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/internal/files"
	"drover/worker/internal/network/netstate"
	"drover/worker/internal/network/sockets"
	"drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
)

// networkImage holds a tree's networking, unless it has none. mostNetworking bounds what is read of it, in bytes.
const (
	networkImage   = "drover-network.img"
	mostNetworking = 256 << 20
)

// addedImage is there if the tree has added firewall rules, links, addresses or routes to its network.
const addedImage = "drover-network-added.img"

// AddsToNetwork reports whether the dumped tree has done so.
func AddsToNetwork(images *os.File) bool {
	return files.Exists(filepath.Join(files.Through(images), addedImage))
}

// afterBlackout is how long work that can wait is put off after a dump.
const afterBlackout = 200 * time.Millisecond

// networking is what CRIU's images lack of a tree's network.
type networking struct {
	Namespace *netstate.State   `json:"namespace,omitempty"` // nil unless it has one that CRIU leaves out
	Multicast sockets.Multicast `json:"multicast,omitempty"`
}

// networker is an engine whose dumps save the tree's networking, and whose restores set it again.
type networker struct {
	engine.Engine
	h    *resources.Host
	spec workload.Spec
}

// own returns the address that drover has given the tree's namespace, or the zero Addr.
func (n networker) own() netip.Addr {
	if !n.spec.HasOwnNetwork() {
		return netip.Addr{}
	}
	return n.h.Address(n.spec).Addr()
}

func netNSOf(pid int) string { return fmt.Sprintf("/proc/%d/ns/net", pid) }

// Dump implements engine.Engine. It reads the networking of the frozen tree while CRIU writes its images.
func (n networker) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	var ns *netstate.Source
	if !n.spec.Traits().GivenNetwork && slices.ContainsFunc(req.Options.External, func(e string) bool { return strings.HasPrefix(e, "net[") }) {
		ns = netstate.NewSource(netNSOf(req.Tree.Pid))
		defer func() { time.AfterFunc(afterBlackout, ns.Close) }()
		req.Options.Tuns = req.Options.Tuns || ns.HasTuns()
	}
	var found networking
	AlsoAtFreeze(&req, func() error { return n.save(&found, ns, req) })
	hold, err := n.Engine.Dump(ctx, req)
	if err != nil || found.Namespace == nil {
		return hold, err
	}
	if err := image.DetachTuns(files.Through(req.Images), found.Namespace.Attached()); err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	return hold, nil
}

func (n networker) save(found *networking, ns *netstate.Source, req engine.DumpRequest) error {
	pids, err := cgroup.Group(req.Tree.Cgroup).Pids()
	if err != nil {
		return err
	}
	if ns != nil {
		if found.Namespace, err = ns.Read(n.own(), pids); err != nil {
			return err
		}
		if err := found.Namespace.Refusal(); err != nil {
			return err
		}
	}
	if found.Multicast, err = sockets.ReadMulticast(pids); err != nil || ns == nil && len(found.Multicast) == 0 {
		return err
	}
	if ns != nil {
		if added := found.Namespace.Added(n.own()); len(added) > 0 {
			err = writeImage(req.Images, addedImage, added)
		}
	}
	return errors.Join(err, writeImage(req.Images, networkImage, found))
}

func writeImage(images *os.File, name string, content any) error {
	f, err := os.OpenFile(filepath.Join(files.Through(images), name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|unix.O_NOFOLLOW, 0o600)
	if err == nil {
		err = errors.Join(json.NewEncoder(f).Encode(content), f.Close())
	}
	return errs.WrapAs(errs.Failed, err, "write %s", name)
}

// readImage leaves content as it is if there is no such image.
func readImage(images *os.File, name string, content any) error {
	f, err := os.OpenFile(filepath.Join(files.Through(images), name), os.O_RDONLY|unix.O_NOFOLLOW, 0)
	if err == nil {
		defer f.Close()
		err = json.NewDecoder(io.LimitReader(f, mostNetworking)).Decode(content)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errs.New(errs.Invalid, "read %s: %w", name, err).WithNext("take the images again")
	}
	return nil
}

// Restore implements engine.Engine. What sockets need is set before CRIU makes them, and the rest while the tree is held.
func (n networker) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	var found networking
	var target *netstate.Target
	OnceReady(&req, func() error {
		if err := readImage(req.Images, networkImage, &found); err != nil || found.Namespace == nil {
			return err
		}
		if target == nil {
			return errs.New(errs.Invalid, "the images are of a tree with a network of its own, and it has none here")
		}
		missed, err := target.Configure(found.Namespace)
		for _, what := range missed {
			n.h.Log.Warn("a rebuilt tree lacks a setting that it had", "workload", n.spec.Name, "setting", what)
		}
		return err
	})
	ready := req.AtReady
	req.AtReady = func(ctx context.Context) (_ bool, err error) {
		if ns := inheritedNetNS(req.Inherit); ns != "" && !n.spec.Traits().GivenNetwork { // the source still runs
			if target, err = netstate.NewTarget(ns, n.own()); err != nil {
				return false, err
			}
		}
		return ready(ctx)
	}
	hold, err := n.Engine.Restore(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := found.finish(target, hold.Pid(), cgroup.Group(req.Cgroup)); err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	return hold, nil
}

// finish sets what needs the rebuilt tree, whose root is pid.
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
