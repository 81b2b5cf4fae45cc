package docker

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/internal/container"
	"drover/worker/internal/container/checks"
	"drover/worker/internal/container/dockerapi"
	"drover/worker/internal/network"
)

// A container keeps its addresses, so the target needs its networks with the source's subnets. drover creates those
// that are missing, and removes them with their last container. In docker's default network a container cannot choose
// its address.

const (
	defaultBridge = "bridge"
	madeLabel     = "drover.made"
)

// networking is held while this worker changes networks, and until a container uses those that it has made.
var networking sync.Mutex

// dockerNetwork is a network in docker's API, both in the answer of inspect and in the request to create one.
type dockerNetwork struct {
	Name, Driver                     string
	EnableIPv6, Internal, Attachable bool
	IPAM                             struct {
		Driver string
		Config []dockerSubnet
	}
	Options, Labels map[string]string
	ID              string `json:"Id,omitempty"`
}

type dockerSubnet struct {
	Subnet             netip.Prefix
	IPRange            string            `json:",omitempty"`
	Gateway            netip.Addr        `json:",omitzero"`
	AuxiliaryAddresses map[string]string `json:",omitempty"`
}

func networkAt(name string) string { return "/networks/" + url.PathEscape(name) }

func (manager) network(ctx context.Context, name string) (dockerNetwork, error) {
	return dockerapi.Get[dockerNetwork](ctx, networkAt(name))
}

// check refuses a network that reaches beyond its host.
func (n dockerNetwork) check() container.Findings {
	return checks.NetworkIsLocal(n.Name, n.Driver, cmp.Or(n.Options["com.docker.network.bridge.name"], fmt.Sprintf("br-%.12s", n.ID)), false)
}

// isDisposable reports whether a network exists only for its containers: compose or drover has made it.
func (n dockerNetwork) isDisposable() bool {
	return n.Labels[madeLabel] != "" || n.Labels[projectLabel] != ""
}

// takes reports whether a network has the subnets of these addresses, and none of them with another gateway.
func (n dockerNetwork) takes(addresses []netip.Prefix, gateways []netip.Addr) bool {
	return !slices.ContainsFunc(addresses, func(a netip.Prefix) bool {
		return !slices.ContainsFunc(n.IPAM.Config, func(s dockerSubnet) bool {
			return s.Subnet == a.Masked() && !slices.ContainsFunc(gateways, func(g netip.Addr) bool {
				return s.Subnet.Contains(g) && g != cmp.Or(s.Gateway, s.Subnet.Addr().Next())
			})
		})
	})
}

// dockerHost holds this host's networks, containers and own addresses, with which an incoming container may conflict.
type dockerHost struct {
	networks   []dockerNetwork
	containers []dockerListed
	own        []netip.Prefix
}

func (d manager) host(ctx context.Context, but ...string) (h dockerHost, err error) {
	if h.networks, err = dockerapi.Get[[]dockerNetwork](ctx, "/networks"); err != nil {
		return h, err
	}
	if h.containers, err = d.list(ctx, but...); err == nil {
		h.own, err = network.Addresses("")
	}
	return h, err
}

func (h dockerHost) network(name string) (dockerNetwork, bool) {
	if i := slices.IndexFunc(h.networks, func(n dockerNetwork) bool { return n.Name == name }); i >= 0 {
		return h.networks[i], true
	}
	return dockerNetwork{}, false
}

// user returns the name of a container in a network, or "". One that has ended counts, because it knows the network's id.
func (h dockerHost) user(network string) string {
	for _, l := range h.containers {
		if _, in := l.NetworkSettings.Networks[network]; in {
			return l.name()
		}
	}
	return ""
}

// obstacle says why a container cannot have these addresses in a network of that name here, or returns "".
func (h dockerHost) obstacle(name string, addresses []netip.Prefix, gateways []netip.Addr) string {
	n, exists := h.network(name)
	if exists && n.takes(addresses, gateways) {
		for _, l := range h.containers {
			for _, taken := range l.NetworkSettings.Networks[name].addresses() {
				if slices.Contains(addresses, taken) {
					return fmt.Sprintf("container %s has the address %s here", l.name(), taken.Addr())
				}
			}
		}
		return ""
	}
	if exists && (!n.isDisposable() || h.user(name) != "") {
		return fmt.Sprintf("network %s has another subnet or gateway here", name)
	}
	for _, a := range addresses {
		overlaps := func(s dockerSubnet) bool { return s.Subnet.Overlaps(a) }
		for _, other := range h.networks {
			if other.Name != name && slices.ContainsFunc(other.IPAM.Config, overlaps) {
				return fmt.Sprintf("network %s needs %s, which network %s has here", name, a.Masked(), other.Name)
			}
		}
		if i := slices.IndexFunc(h.own, a.Overlaps); i >= 0 && !slices.ContainsFunc(n.IPAM.Config, overlaps) {
			return fmt.Sprintf("network %s needs %s, and this host has the address %s", name, a.Masked(), h.own[i])
		}
	}
	return ""
}

// checkNetworks checks that the container can keep its addresses. old is the id of the stopped container that it
// replaces, or "". afresh says that no tree is restored into it, so it may get other addresses.
func (d manager) checkNetworks(ctx context.Context, c *workerapi.Container, old string, afresh bool) (found container.Findings, err error) {
	h, err := d.host(ctx, old)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(c.Networks)) {
		var addresses []netip.Prefix
		for _, text := range c.Networks[name] {
			if p, err := netip.ParsePrefix(text); err == nil {
				addresses = append(addresses, p)
			}
		}
		n, exists := h.network(name)
		if exists {
			found = append(found, n.check()...)
		}
		switch why := h.obstacle(name, addresses, c.Gateways); {
		case name == defaultBridge && !exists:
			found.Refuse("put the container into a network of its own", "docker has no default network here")
		case why != "" && afresh:
			found.Note("", "it gets another address: %s", why)
		case why != "":
			found.Refuse("give the network a subnet that no other has on any host, or move it with --mode cold", "%s", why)
		case !exists:
			found.Note("", "network %s comes along", name)
		}
	}
	return found, nil
}

// joinLocked creates the networks of an incoming container, and returns the EndpointsConfig for docker's create call.
// The caller holds the lock networking.
//
// refused says that docker has rejected a fixed address in an earlier attempt. docker accepts one only in a network
// that was created with an explicit subnet, and does not tell which networks were. So the unused ones are then
// recreated.
func (d manager) joinLocked(ctx context.Context, r dockerRecords, afresh, refused bool) (map[string]object, error) {
	h, err := d.host(ctx)
	if err != nil {
		return nil, err
	}
	links := map[string]object{}
	for _, n := range r.Networks {
		was, had := r.is.NetworkSettings.Networks[n.Name], r.raw.NetworkSettings.Networks[n.Name]
		if links[n.Name] = had.only("Aliases", "Links", "DriverOpts", "GwPriority"); n.Name == defaultBridge {
			continue
		}
		here, exists := h.network(n.Name)
		gateways := []netip.Addr{was.Gateway, was.IPv6Gateway}
		why, unused := h.obstacle(n.Name, was.addresses(), gateways), h.user(n.Name) == ""
		keeps := why == "" && (!refused || unused || !afresh)
		switch {
		case why != "" && !afresh:
			err = errs.New(errs.Conflict, "%s", why)
		case why != "" && !exists:
			n.IPAM.Config = nil
			err = d.makeNetwork(ctx, n, false)
		case !keeps:
		case !exists || !here.takes(was.addresses(), gateways):
			err = d.makeNetwork(ctx, n, exists)
		case refused && unused:
			err = d.makeNetwork(ctx, here, true)
		}
		if err != nil {
			return nil, errs.Wrap(err, "make network %s", n.Name)
		}
		if keeps {
			wish := map[string]netip.Addr{"IPv4Address": was.IPAddress, "IPv6Address": was.GlobalIPv6Address}
			maps.DeleteFunc(wish, func(_ string, a netip.Addr) bool { return !a.IsValid() })
			links[n.Name].set("IPAMConfig", wish)
			maps.Copy(links[n.Name], had.only("MacAddress"))
		}
	}
	return links, nil
}

// refusesWish reports whether err says that docker does not let a container choose its address in a network.
func refusesWish(err error) bool {
	return err != nil && strings.Contains(err.Error(), "user configured subnets")
}

// makeNetwork creates a network. again says that it replaces one that no container uses.
func (manager) makeNetwork(ctx context.Context, n dockerNetwork, again bool) error {
	if again {
		if err := dockerapi.Change(ctx, http.MethodDelete, networkAt(n.Name), nil, nil); err != nil {
			return err
		}
	} else {
		n.Labels = maps.Collect(maps.All(n.Labels))
		n.Labels[madeLabel] = "true"
	}
	n.ID = ""
	return dockerapi.Change(ctx, http.MethodPost, "/networks/create", n, nil)
}

// leaveNetworks removes the networks of a container that is gone, if they have existed for it alone.
func (d manager) leaveNetworks(ctx context.Context, names []string) error {
	networking.Lock()
	defer networking.Unlock()
	h, err := d.host(ctx)
	for _, name := range names {
		if n, exists := h.network(name); err == nil && exists && n.isDisposable() && h.user(name) == "" {
			err = dockerapi.Change(ctx, http.MethodDelete, networkAt(n.ID), nil, nil)
		}
	}
	return err
}
