package record

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
)

// NetworkAdd adds a cluster network.
type NetworkAdd struct {
	routes.Network
}

func (NetworkAdd) kind() Type        { return TypeNetworkAdd }
func (a NetworkAdd) subject() string { return a.Name }

func (a NetworkAdd) apply(s *State, c meta) error {
	if err := a.Check(); err != nil {
		return err
	}
	if a.MTU == 0 {
		return errs.New(errs.Invalid, "network %s has no MTU", a.Name)
	}
	if len(s.Routing.Networks) >= routes.MaxNetworks {
		return conflict("a cluster has at most %d networks", routes.MaxNetworks)
	}
	for _, n := range s.Routing.Networks {
		if n.Name == a.Name {
			return conflict("network %s exists already, with another range, announcement or MTU", n.Name).WithNext("drover list networks shows them; choose another name")
		}
		if n.Range.Overlaps(a.Range) {
			return conflict("%s overlaps %s, the range of network %s", a.Range, n.Range, n.Name).WithNext("choose another range")
		}
	}
	for _, at := range s.machines() {
		host, _, _ := net.SplitHostPort(at)
		if addr, err := netip.ParseAddr(host); err == nil && a.Range.Contains(addr) {
			return conflict("%s contains %s, the address of a member of the cluster", a.Range, addr).WithNext("choose a range that no machine uses")
		}
	}
	if name := s.firstWorkload(func(w Workload) bool {
		prefix, err := netip.ParsePrefix(w.Spec.Address)
		return err == nil && a.Range.Contains(prefix.Addr()) && w.Spec.Network != a.Name
	}); name != "" {
		return conflict("%s contains the address of service %s", a.Range, name).WithNext("choose a range that no service uses")
	}
	if len(s.Routing.Networks) == 0 && s.Routing.Tunnel.Encryption == routes.Pending && s.encryptsTunnel() {
		s.Routing.Tunnel.Encryption = routes.Encrypted
	}
	if s.Routing.Line == 0 {
		s.Routing.Line = uint64(c.time.UnixMicro())
	}
	s.Routing.Networks = append(slices.Clip(s.Routing.Networks), a.Network)
	slices.SortFunc(s.Routing.Networks, func(a, b routes.Network) int { return strings.Compare(a.Name, b.Name) })
	s.rerouted(reroute{})
	return nil
}

// machines returns the addresses of all coordinators, hosts and tunnels as host:port, sorted.
func (s *State) machines() (all []string) {
	for _, m := range s.Members {
		all = append(all, m.Address)
	}
	for _, h := range s.Hosts {
		if all = append(all, h.Address); h.Tunnel.Number != 0 {
			all = append(all, h.Tunnel.Tunnel.String())
		}
	}
	slices.Sort(all)
	return all
}

// firstWorkload returns the alphabetically first name among the workloads that match the predicate, or "".
func (s *State) firstWorkload(is func(Workload) bool) (first string) {
	for name, w := range s.Workloads {
		if (first == "" || name < first) && is(w) {
			first = name
		}
	}
	return first
}

// NetworkRemove removes a network that no workload uses.
type NetworkRemove struct {
	Name string `json:"name"`
}

func (NetworkRemove) kind() Type        { return TypeNetworkRemove }
func (r NetworkRemove) subject() string { return r.Name }

func (r NetworkRemove) apply(s *State, _ meta) error {
	if _, err := s.Network(r.Name); err != nil {
		return err
	}
	if name := s.firstWorkload(func(w Workload) bool { return w.Spec.Network == r.Name }); name != "" {
		return conflict("service %s has its address in network %s", name, r.Name).WithNext("remove its services first; drover list shows their addresses")
	}
	s.Routing.Networks = slices.DeleteFunc(slices.Clone(s.Routing.Networks), func(n routes.Network) bool { return n.Name == r.Name })
	s.rerouted(reroute{})
	return nil
}

// Network returns the network of that name.
func (s *State) Network(name string) (routes.Network, error) {
	if i := slices.IndexFunc(s.Routing.Networks, func(n routes.Network) bool { return n.Name == name }); i >= 0 {
		return s.Routing.Networks[i], nil
	}
	return routes.Network{}, errs.New(errs.NotFound, "no network is called %q", name).
		WithNext("drover list networks lists them, and drover network add --help says how to make one")
}

// MayRoute refuses a spec whose address or published ports its workload cannot have. A workload keeps both until it is
// removed, also while it does not run. An address that is yet to be chosen passes.
func (s *State) MayRoute(spec workload.Spec) error {
	prefix, _ := netip.ParsePrefix(spec.Address) // it may have none
	if spec.Network == "" {
		if n, in := (routes.View{Networks: s.Routing.Networks}).NetworkOf(prefix.Addr()); in {
			return conflict("%s is in network %s", prefix.Addr(), n.Name).WithNext("add --network %s, or choose another address", n.Name)
		}
		return nil
	}
	n, err := s.Network(spec.Network)
	if err != nil {
		return err
	}
	if spec.Address == "" {
		return s.mayPublish(spec)
	}
	if !n.Range.Contains(prefix.Addr()) {
		return errs.New(errs.Invalid, "%s is not in %s, the range of network %s", prefix.Addr(), n.Range, n.Name).
			WithNext("leave out the address, and the cluster chooses one")
	}
	if name := s.firstWorkload(func(w Workload) bool { return w.Name != spec.Name && w.Spec.Address == spec.Address }); name != "" {
		return workload.AddressTaken(spec, "service "+name)
	}
	return s.mayPublish(spec)
}

func (s *State) mayPublish(spec workload.Spec) error {
	if len(spec.Publish) == 0 {
		return nil
	}
	machines := s.machines()
	for _, p := range spec.Publish {
		advice := "choose another port of the hosts: --publish HOSTPORT:" + workload.Port{Host: p.Inside, Inside: p.Inside, UDP: p.UDP}.String()
		if slices.ContainsFunc(machines, func(at string) bool { return strings.HasSuffix(at, ":"+strconv.Itoa(int(p.Host))) }) {
			return conflict("port %d cannot be published: the cluster uses it", p.Host).WithNext("%s", advice)
		}
		if name := s.firstWorkload(func(w Workload) bool { return w.Name != spec.Name && slices.ContainsFunc(w.Spec.Publish, p.Clashes) }); name != "" {
			return conflict("port %d is published by service %s already", p.Host, name).WithNext("%s", advice)
		}
	}
	return nil
}
