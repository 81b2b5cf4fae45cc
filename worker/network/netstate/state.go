// Package netstate carries what a workload has set in its own network namespace: links, addresses, routes, sysctls, its
// firewall and the connections that the firewall tracks. CRIU leaves that namespace to drover.
//
// Most of it is kept as the kernel lists it, and given back to the kernel in that form, so a rule needs no support here
// to move. The target's namespace is fenced throughout, and nothing that is carried can send past a fence: Read refuses
// what could.
//
// Start with Read and Target.
package netstate

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/conntrack"
	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
	"drover/worker/network"
)

// State is what is set in a network namespace.
type State struct {
	Sysctls sysctls `json:"sysctls,omitempty"`
	Links   []link  `json:"links,omitempty"`
	Queues  []queue `json:"queues,omitempty"`
	// Routing has the bodies of the messages that add addresses, routes, rules and neighbours, by the name of their list.
	Routing  map[string][][]byte `json:"routing,omitempty"`
	NFTables []message           `json:"nftables,omitempty"`
	Legacy   []LegacyTable       `json:"iptables,omitempty"`
	Flows    [][]byte            `json:"flows,omitempty"`

	// Stuck describes the things in the namespace that cannot be copied to another host.
	Stuck []string `json:"-"`
}

// Read reads a namespace. own is the address that drover has given it, or the zero Addr for a container's. pids are the
// tree's processes.
func Read(nsPath string, own netip.Addr, pids []int) (*State, error) {
	return (&Source{path: nsPath}).Read(own, pids)
}

// Read reads the namespace, as the function of that name does.
func (from *Source) Read(own netip.Addr, pids []int) (*State, error) {
	s, nsPath := &State{}, from.path
	err := network.Within(nsPath, func() error {
		route, err := rawnl.Dial(unix.NETLINK_ROUTE)
		if err != nil {
			return err
		}
		defer route.Close()
		if err := s.readLinks(route); err != nil {
			return err
		}
		if s.Sysctls, err = from.sysctls(s.Links); err != nil {
			return err
		}
		if err := s.readRouting(route, own); err != nil {
			return err
		}
		return s.readFirewall()
	})
	if err == nil && own.IsValid() {
		var file, value string
		if file, value, err = network.ICMPLimit(nsPath, own); value != "" {
			s.Sysctls.set(file, value)
		}
	}
	if err == nil {
		err = s.readQueues(nsPath, pids)
	}
	if err != nil {
		return nil, errs.Wrap(err, "read the settings of the service's network")
	}
	s.Sysctls.dropLinkMTUs(s.Links)
	return s, nil
}

func (s *State) readFirewall() error {
	filter, err := rawnl.Dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer nft.CloseLater(filter)
	if err := errors.Join(s.readNFTables(filter), s.readLegacy()); err != nil || !s.hasFirewall() {
		return err
	}
	s.Flows, err = conntrack.Export(filter)
	return err
}

func (s *State) hasFirewall() bool { return len(s.NFTables) > 0 || len(s.Legacy) > 0 }

func (s *State) stuck(format string, args ...any) {
	s.Stuck = append(s.Stuck, fmt.Sprintf(format, args...))
}

// Refusal returns an errs.Refused if the namespace has anything that cannot be copied (see Stuck).
func (s *State) Refusal() error {
	if len(s.Stuck) == 0 {
		return nil
	}
	return errs.New(errs.Refused, "the service's network has what cannot be carried: %s", strings.Join(s.Stuck, ", ")).WithNext(Unstick)
}

// Unstick is the advice to the user when the namespace has something that cannot be copied.
const Unstick = "let the service remove it first, and set it up again afterwards"

// Target is a namespace that is to get a State. It is fenced or locked.
type Target struct {
	path    string
	own     netip.Addr
	sysctls sysctls
	moved   indexes
}

// NewTarget reads what a namespace has, so that little is left for the blackout. own is as for Read.
func NewTarget(nsPath string, own netip.Addr) (*Target, error) {
	t := &Target{path: nsPath, own: own}
	err := network.Within(nsPath, func() (err error) { t.sysctls, err = readSysctls(); return err })
	if err == nil && own.IsValid() {
		var file, value string
		if file, value, err = network.ICMPLimit(nsPath, own); value != "" {
			t.sysctls.set(file, value)
		}
	}
	return t, err
}

// Configure sets all that sockets may need: everything but the firewall. It returns the sysctls that this kernel refuses.
func (t *Target) Configure(s *State) (missed []string, err error) {
	err = network.Within(t.path, func() error {
		route, err := rawnl.Dial(unix.NETLINK_ROUTE)
		if err != nil {
			return err
		}
		defer route.Close()
		var changed bool
		if t.moved, changed, err = makeLinks(route, s.Links); err != nil {
			return err
		}
		if missed, err = t.setSysctls(s.Sysctls, changed); err != nil {
			return err
		}
		return setRouting(route, s, t.moved)
	})
	if err != nil {
		return nil, errs.New(errs.Failed, "set up the service's network as it was: %w", err)
	}
	return missed, nil
}

// Protect sets the firewall in the namespace of the rebuilt tree, nsPath. Call it after Configure, and after the restore:
// the rules could drop the packets with which CRIU restores connections.
func (t *Target) Protect(nsPath string, s *State) error {
	if !s.hasFirewall() {
		return nil
	}
	err := network.Within(nsPath, func() error {
		filter, err := rawnl.Dial(unix.NETLINK_NETFILTER)
		if err != nil {
			return err
		}
		defer nft.CloseLater(filter)
		if err := errors.Join(setNFTables(filter, s.NFTables, t.moved), setLegacy(s.Legacy)); err != nil {
			return err
		}
		return conntrack.Import(filter, s.Flows)
	})
	return errs.WrapAs(errs.Failed, err, "set up the service's firewall as it was")
}
