package network

import (
	"encoding/json"
	"errors"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/conntrack"
)

// Addresses returns the addresses in a network namespace, "" for the host's, except for loopback and link-local ones.
func Addresses(nsPath string) (all []netip.Prefix, err error) {
	err = within(nsPath, func() error {
		found, err := net.InterfaceAddrs()
		for _, a := range found {
			if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
				all = append(all, p)
			}
		}
		return err
	})
	return all, errs.WrapAs(errs.Failed, err, "list the addresses in %s", where(nsPath))
}

// FlowsOf lists the TCP connections that this host tracks and of which a container with these addresses is the client or
// the server, translated or not. It includes recently closed ones.
func FlowsOf(container []netip.Prefix) (all []Flow, err error) {
	c, err := conntrack.Open()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, prefix := range container {
		for _, by := range []conntrack.Selector{conntrack.ByClient, conntrack.ByInner} {
			listed, err := c.List(by, prefix.Addr())
			if err != nil {
				return nil, errs.New(errs.Failed, "list the connections of %s: %w", prefix.Addr(), err)
			}
			all = append(all, slices.DeleteFunc(listed, func(f Flow) bool { return f.Proto != unix.IPPROTO_TCP })...)
		}
	}
	return all, nil
}

// ForgetFlows removes this host's conntrack entries for a container's addresses. An entry left from the last time that
// the container ran here has old sequence numbers, so a firewall would drop the connection's packets as invalid.
func ForgetFlows(container []netip.Prefix) error {
	all, err := FlowsOf(container)
	return errors.Join(err, DeleteFlows(all))
}

// DeleteFlows removes entries of a container from this host's connection tracker.
func DeleteFlows(all []Flow) error {
	if len(all) == 0 {
		return nil
	}
	c, err := conntrack.Open()
	if err != nil {
		return err
	}
	defer c.Close()
	for _, f := range all {
		err = errors.Join(err, c.Delete(f))
	}
	return errs.WrapAs(errs.Failed, err, "forget the container's earlier connections")
}

// ParseFlowsOf reads the flows that another host has listed for a container, in JSON.
func ParseFlowsOf(b []byte, container []netip.Prefix) (all []Flow, err error) {
	if err := json.Unmarshal(b, &all); err != nil {
		return nil, err
	}
	for _, f := range all {
		its := func(p netip.Prefix) bool { return p.Addr() == f.Client.Addr() || p.Addr() == f.Inner.Addr() }
		if !conntrack.Valid(f) || !slices.ContainsFunc(container, its) {
			return nil, errs.New(errs.Invalid, "%s to %s is no connection of the container", f.Client, f.Public)
		}
	}
	return all, nil
}
