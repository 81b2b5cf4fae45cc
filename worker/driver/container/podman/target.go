package podman

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
)

// podmanInfo is what drover reads of `podman info`.
type podmanInfo struct {
	Host struct {
		CgroupManager, CgroupVersion string
		NetworkBackendInfo           struct{ DNS struct{ Path string } }
	}
	Store struct {
		GraphDriverName, GraphRoot, RunRoot, VolumePath string
		GraphStatus                                     map[string]string
	}
	Version struct{ Version string }
}

func (p podmanManager) info(ctx context.Context) (info podmanInfo, err error) {
	err = p.ask(ctx, &info, "system", "info", "--format=json")
	return info, err
}

// resolves reports whether podman has a name server for its networks.
func (i podmanInfo) resolves() bool { return i.Host.NetworkBackendInfo.DNS.Path != "" }

// setup returns the settings that a container's records and its writable layer depend on.
func (i podmanInfo) setup() map[string]string {
	major, _, _ := strings.Cut(i.Version.Version, ".")
	return map[string]string{
		"major version": major, "cgroup manager": i.Host.CgroupManager, "cgroup version": i.Host.CgroupVersion,
		"storage driver": i.Store.GraphDriverName, "graphroot": i.Store.GraphRoot, "runroot": i.Store.RunRoot,
		"use of metacopy": i.Store.GraphStatus["Using metacopy"],
	}
}

// unfit returns the reasons, if any, why this host's podman cannot move containers that use the runtime.
func (i podmanInfo) unfit(ctx context.Context, runtime string) (found manager.Findings) {
	var major, minor int
	if _, _ = fmt.Sscanf(i.Version.Version, "%d.%d", &major, &minor); major < 5 || major == 5 && minor < 4 {
		found.Refuse("install podman 5.4 or later", "podman %s is too old", i.Version.Version)
	}
	if _, err := exec.LookPath(runtime); err != nil {
		found.Refuse("install it", "the runtime %s is not here", runtime)
	} else if filepath.Base(runtime) == "crun" {
		if known, err := exec.CommandContext(ctx, "ldconfig", "-p").Output(); err == nil && !bytes.Contains(known, []byte("libcriu.so")) {
			found.Refuse("install it: libcriu2 on Debian, criu-libs on Fedora", "crun needs libcriu, which is not here")
		}
	}
	return found
}

// list returns the names of this host's containers that pass the filters, except for those with certain ids.
func (p podmanManager) list(ctx context.Context, but []string, filters ...string) (names []string, err error) {
	var all []struct {
		ID    string
		Names [1]string
	}
	err = p.ask(ctx, &all, append([]string{"container", "list", "--all", "--format=json"}, filters...)...)
	for _, c := range all {
		if !slices.Contains(but, c.ID) {
			names = append(names, c.Names[0])
		}
	}
	return names, err
}

// podmanNetwork is what drover reads of `podman network inspect`.
type podmanNetwork struct {
	Name, Driver string
	Bridge       string `json:"network_interface"`
	DNS          bool   `json:"dns_enabled"`
	Subnets      []podmanSubnet
	Options      struct{ Mode string }
	Containers   map[string]struct {
		Name       string
		Interfaces map[string]struct{ Subnets []struct{ IPNet string } }
	}
}

type podmanSubnet struct {
	Subnet  netip.Prefix
	Gateway netip.Addr
}

func (n podmanNetwork) addresses(id string) (all []string) {
	for _, link := range n.Containers[id].Interfaces {
		for _, s := range link.Subnets {
			all = append(all, s.IPNet)
		}
	}
	return all
}

// check refuses a network that reaches beyond its host.
func (n podmanNetwork) check() manager.Findings {
	return manager.NetworkIsLocal(n.Name, n.Driver, n.Bridge, n.Options.Mode == "unmanaged")
}

// differences compares a network with the source's. A difference refuses a container that is tied to other workloads,
// and is only a warning otherwise.
func (n podmanNetwork) differences(inv workerapi.Inventory, info podmanInfo) (found manager.Findings) {
	say := found.Note
	if slices.ContainsFunc(inv.Findings, func(f workerapi.Finding) bool { return f.Check == workerapi.CheckSet }) {
		say = found.Refuse
	}
	switch resolving := slices.Contains(inv.Container.Resolving, n.Name); {
	case resolving && !n.DNS:
		say("create it anew without --disable-dns", "network %s does not resolve the names of containers here", n.Name)
	case resolving && !info.resolves():
		say("install aardvark-dns", "podman has no name server for network %s here", n.Name)
	}
	for _, s := range n.Subnets {
		for _, gateway := range inv.Container.Gateways {
			if s.Subnet.Contains(gateway) && s.Gateway != gateway {
				say("create it anew with --gateway "+gateway.String(), "network %s has the gateway %s here, and %s on %s", n.Name, s.Gateway, gateway, inv.Host)
			}
		}
	}
	return found
}

// CheckTarget implements manager.Mover.
func (p podmanManager) CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]manager.Finding, error) {
	var found manager.Findings
	var info podmanInfo
	c := inv.Container
	err := manager.Validate(c)
	if err == nil {
		info, err = p.info(ctx)
	}
	if err != nil {
		return manager.AsRefusal(err)
	}
	found = slices.Concat(info.unfit(ctx, c.Runtime), manager.HostProvides(c), manager.SameSetup(workload.Podman, info.setup(), inv))
	for _, check := range []func(context.Context, workerapi.Inventory, podmanInfo) (manager.Findings, error){p.checkNames, p.checkNetworks, p.checkImage, p.checkSecrets} {
		more, err := check(ctx, inv, info)
		if err != nil {
			return nil, err
		}
		found = append(found, more...)
	}
	return found, nil
}

// checkNames refuses a container whose id, name or named volumes are in use on this host.
func (p podmanManager) checkNames(ctx context.Context, inv workerapi.Inventory, info podmanInfo) (found manager.Findings, err error) {
	c := inv.Container
	for _, name := range []string{c.ID, c.Name} {
		other, err := inspect[podmanContainer](ctx, "container", name)
		if err != nil && !manager.IsMissing(err) {
			return nil, err
		}
		if slices.Contains(c.Replaces, other.ID) && other.container().Pid == 0 {
			continue
		}
		if other.ID == c.ID || other.Name == c.Name {
			found.Refuse("if it is of no use, run there: podman rm "+other.Name+"; or choose another target", "podman has a container %s here already", other.Name)
			break
		}
	}
	taken, err := manager.VolumesFree(workload.Podman, info.Store.VolumePath, inv.Spec, func(name string) (manager.NamedVolume, string, error) {
		v, err := inspect[manager.NamedVolume](ctx, "volume", name)
		if err != nil {
			return v, "", err
		}
		users, err := p.list(ctx, c.Replaces, "--filter=volume="+name)
		return v, cmp.Or(users...), err
	})
	return append(found, taken...), err
}

// checkNetworks checks that the container's networks exist and its addresses are free.
func (podmanManager) checkNetworks(ctx context.Context, inv workerapi.Inventory, info podmanInfo) (found manager.Findings, err error) {
	for _, name := range slices.Sorted(maps.Keys(inv.Container.Networks)) {
		n, err := inspect[podmanNetwork](ctx, "network", name)
		if err == nil {
			found = slices.Concat(found, n.check(), n.differences(inv, info))
		} else if !manager.IsMissing(err) {
			return nil, err
		}
		for _, address := range inv.Container.Networks[name] {
			prefix, _ := netip.ParsePrefix(address)
			if subnet := prefix.Masked(); !slices.ContainsFunc(n.Subnets, func(s podmanSubnet) bool { return s.Subnet == subnet }) {
				found.Refuse(fmt.Sprintf("podman network create --subnet %s %s", subnet, name), "podman has no network %s with %s here", name, subnet)
			}
			for id, other := range n.Containers {
				if slices.Contains(n.addresses(id), address) && !slices.Contains(inv.Container.Replaces, id) {
					found.Refuse("start containers that move with an --ip that no other has on any host",
						"container %s has the address %s here", other.Name, prefix.Addr())
				}
			}
		}
	}
	return found, nil
}

func (p podmanManager) checkImage(ctx context.Context, inv workerapi.Inventory, info podmanInfo) (manager.Findings, error) {
	return manager.ImageFits(ctx, p, inv.Container, info.Store.GraphRoot)
}
