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

	"github.com/vishvananda/netlink"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
	"drover/worker/network"
)

// addressesLost begins the text of errs.AddressesLost.
const addressesLost = "it cannot keep its addresses: "

// A container keeps its addresses, so the target needs its networks with the source's subnets. drover creates those
// that are missing, and removes them with their last container. In docker's default network a container cannot choose
// its address.

const (
	defaultBridge = "bridge"
	madeLabel     = "drover.made"

	ownSubnet    = "give the network a subnet that no other has on any host"
	fixAddresses = ownSubnet + ", or move it with --mode cold"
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

func (dockerManager) network(ctx context.Context, name string) (dockerNetwork, error) {
	return dockerapi.Get[dockerNetwork](ctx, networkAt(name))
}

// check refuses a network that reaches beyond its host.
func (n dockerNetwork) check() manager.Findings {
	return manager.NetworkIsLocal(n.Name, n.Driver, cmp.Or(n.Options["com.docker.network.bridge.name"], fmt.Sprintf("br-%.12s", n.ID)), false)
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
				return s.Subnet.Contains(g) && g != s.gateway()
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

func (d dockerManager) host(ctx context.Context, but ...string) (h dockerHost, err error) {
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

// isBusy reports whether a container runs in a network, which can then not be created anew.
func (h dockerHost) isBusy(network string) bool {
	return slices.ContainsFunc(h.containers, func(l dockerListed) bool {
		_, in := l.NetworkSettings.Networks[network]
		return in && l.runs()
	})
}

// obstacle says why a container cannot have these addresses in a network of that name here, or returns "".
func (h dockerHost) obstacle(name string, addresses []netip.Prefix, gateways []netip.Addr) string {
	n, exists := h.network(name)
	if exists && n.takes(addresses, gateways) {
		for _, l := range h.containers {
			for _, taken := range l.NetworkSettings.Networks[name].addresses() {
				if l.runs() && slices.Contains(addresses, taken) {
					return fmt.Sprintf("container %s has the address %s here", l.name(), taken.Addr())
				}
			}
		}
		return ""
	}
	if exists && (!n.isDisposable() || h.isBusy(name)) {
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

// askObstacle is obstacle, and also asks docker whether a network that has to stay takes fixed addresses.
func (h dockerHost) askObstacle(ctx context.Context, name string, addresses []netip.Prefix, gateways []netip.Addr) string {
	why := h.obstacle(name, addresses, gateways)
	if why == "" && len(addresses) > 0 && h.isBusy(name) && refusesWish(ctx, name, addressesIn(addresses)) {
		return fmt.Sprintf("network %s is in use here, and takes no fixed address because it was created without a subnet", name)
	}
	return why
}

func addressesIn(prefixes []netip.Prefix) (all []netip.Addr) {
	for _, p := range prefixes {
		all = append(all, p.Addr())
	}
	return all
}

// checkNetworks checks that the container can keep its addresses. old is the id of the stopped container that it
// replaces, or "". afresh says that no tree is restored into it, so it may get other addresses.
func (d dockerManager) checkNetworks(ctx context.Context, c *workerapi.Container, old string, afresh bool) (found manager.Findings, err error) {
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
		isStatic := func(a netip.Prefix) bool { return slices.Contains(c.Static, a.Addr()) }
		isExposed := func(a netip.Prefix) bool { return n.handsOut(a.Addr()) && !isStatic(a) }
		switch why := h.askObstacle(ctx, name, addresses, c.Gateways); {
		case name == defaultBridge && !exists:
			found.Refuse("put the container into a network of its own", "docker has no default network here")
		case why != "" && afresh && slices.ContainsFunc(addresses, isStatic):
			found.Undecided("network:"+name, ownSubnet, "it loses its static address, and cannot be created anew with that here: %s", why)
		case why != "" && afresh:
			found.Note("", "it gets another address: %s", why)
		case why != "":
			found.Refuse(fixAddresses, "%s", addressesLost+why)
			found.SetCode(errs.AddressesLost)
		case !afresh && h.isBusy(name) && slices.ContainsFunc(addresses, isExposed):
			found.Note("create the container anew after the move, or move it with --mode cold",
				"other containers use network %s here, and one may take its address while it is down; a start by drover then gives it another", name)
		case !exists:
			found.Note("", "network %s comes along", name)
		}
	}
	return found, nil
}

// noteNeighbours adds to a container's records what they need of other containers, and returns Records.JoinedBy.
func (d dockerManager) noteNeighbours(ctx context.Context, c manager.Container, r *dockerRecords) (joinedBy []string, err error) {
	if id := r.is.networkOwner(); id != "" {
		owner, err := d.inspect(ctx, id)
		r.NetworkOf, r.Hashed = owner.name(), r.is.hashedText(ctx, c)
		if manager.IsMissing(err) { // Examine refuses that
			err = nil
		}
		return nil, err
	}
	all, err := d.list(ctx)
	r.Taken = map[string][]netip.Addr{}
	for _, n := range r.Networks {
		for _, l := range all {
			e := l.NetworkSettings.Networks[n.Name]
			own := valid(cmp.Or(e.IPAddress, e.IPAMConfig.IPv4Address), cmp.Or(e.GlobalIPv6Address, e.IPAMConfig.IPv6Address))
			r.Taken[n.Name] = append(r.Taken[n.Name], own...)
		}
	}
	for _, l := range all {
		if l.runsIn(r.is) {
			joinedBy = append(joinedBy, l.name())
		}
	}
	return joinedBy, err
}

// joinLocked creates the networks of an incoming container, and returns the EndpointsConfig for docker's create call.
// The caller holds the lock networking.
func (d dockerManager) joinLocked(ctx context.Context, r dockerRecords, afresh bool) (map[string]object, error) {
	links := map[string]object{}
	for _, n := range r.Networks {
		if links[n.Name] = r.link(n, nil); n.Name == defaultBridge {
			continue
		}
		h, err := d.host(ctx)
		if err != nil {
			return nil, err
		}
		was := r.is.NetworkSettings.Networks[n.Name]
		var kept []netip.Addr
		_, exists := h.network(n.Name)
		switch why := h.askObstacle(ctx, n.Name, was.addresses(), valid(was.Gateway, was.IPv6Gateway)); {
		case why == "":
			kept, err = addressesIn(was.addresses()), d.provide(ctx, h, n, was, r.Taken[n.Name])
		case !afresh:
			err = errs.New(errs.Conflict, "%s", addressesLost+why).WithCause(errs.AddressesLost, addressesLost+why).WithNext(fixAddresses)
		case !exists:
			err = d.makeElsewhere(ctx, h, n, r.Networks)
		}
		here, unknown := d.network(ctx, n.Name)
		if err = cmp.Or(err, unknown); err == nil {
			err = h.relink(ctx, here)
		}
		if err != nil {
			return nil, errs.Wrap(err, "make network %s", n.Name)
		}
		links[n.Name] = r.link(here, slices.DeleteFunc(kept, func(a netip.Addr) bool {
			return afresh && here.handsOut(a) && !slices.Contains(r.is.static(n.Name), a)
		}))
	}
	return links, nil
}

// provide sees to it that this host has the source's network n, in which a container can have the link was. Unless
// containers run in the network, it then hands out none of the taken addresses.
func (d dockerManager) provide(ctx context.Context, h dockerHost, n dockerNetwork, was dockerEndpoint, taken []netip.Addr) error {
	own := addressesIn(was.addresses())
	if len(taken) == 0 { // an earlier release has written the records
		taken = own
	}
	here, exists := h.network(n.Name)
	if !exists || !here.takes(was.addresses(), valid(was.Gateway, was.IPv6Gateway)) {
		return d.makeNetwork(ctx, n.reserving(taken), exists)
	}
	better := here.reserving(taken)
	gains := slices.ContainsFunc(taken, func(a netip.Addr) bool { return here.handsOut(a) && !better.handsOut(a) })
	if h.isBusy(n.Name) || !gains && !refusesWish(ctx, n.Name, own) {
		return nil
	}
	return d.makeNetwork(ctx, better, true)
}

// makeElsewhere creates the source's network n with other subnets, which are none of those in beside either.
func (d dockerManager) makeElsewhere(ctx context.Context, h dockerHost, n dockerNetwork, beside []dockerNetwork) error {
	info, err := d.info(ctx)
	if err != nil {
		return err
	}
	inUse := slices.Clone(h.own)
	for _, other := range slices.Concat(h.networks, beside) {
		for _, s := range other.IPAM.Config {
			inUse = append(inUse, s.Subnet)
		}
	}
	routes, _ := netlink.RouteList(nil, netlink.FAMILY_ALL) // a list that has changed meanwhile will do
	for _, route := range routes {
		if to, err := netip.ParsePrefix(route.Dst.String()); err == nil && to.Bits() >= 8 { // a wider one serves as a default route
			inUse = append(inUse, to)
		}
	}
	var subnets []dockerSubnet
	for _, s := range n.IPAM.Config {
		if free := freeSubnet(n.Name, s.Subnet.Addr(), info.DefaultAddressPools, inUse); free.IsValid() { // else docker chooses
			subnets, inUse = append(subnets, dockerSubnet{Subnet: free}), append(inUse, free)
		}
	}
	n.IPAM.Config = subnets
	return d.makeNetwork(ctx, n, false)
}

// refusesWish reports whether docker does not let a container choose these addresses in a network. Before release 29 it
// does so only if the network was created with a subnet, and does not tell which were. So it is asked for a container
// without an image or a command, which it refuses after it has checked the addresses.
func refusesWish(ctx context.Context, network string, addresses []netip.Addr) bool {
	links := map[string]any{network: map[string]any{"IPAMConfig": wishFor(addresses)}}
	order := map[string]any{"Image": "", "HostConfig": map[string]any{"NetworkMode": network}, "NetworkingConfig": map[string]any{"EndpointsConfig": links}}
	err := dockerapi.Change(ctx, http.MethodPost, "/containers/create", order, nil)
	return err != nil && (strings.Contains(err.Error(), "user configured subnets") || strings.Contains(err.Error(), "no configured subnet"))
}

// makeNetwork creates a network. again says that it replaces one in which no container runs.
func (dockerManager) makeNetwork(ctx context.Context, n dockerNetwork, again bool) error {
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
func (d dockerManager) leaveNetworks(ctx context.Context, names []string) error {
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
