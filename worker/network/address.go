package network

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// HoldAddress adds an adopted workload's address to link, or with "" to the link in the same subnet. It does nothing if
// the host has the address. To keep the address hidden, fence it first.
func HoldAddress(ctx context.Context, link string, address netip.Prefix) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if held, err := HasAddress(address.Addr()); err != nil || held {
		return err
	}
	on, err := hostLink(link, address)
	if err != nil {
		return err
	}
	return withHandle(func(h *netlink.Handle) error { return addAddress(h, on, heldAddress(address)) })
}

// heldAddress returns the settings of an address that may move away. A preferred lifetime of 0 keeps the host from starting
// IPv6 connections of its own from it; an IPv4 one is a secondary address, which is never preferred.
func heldAddress(address netip.Prefix) *netlink.Addr {
	a := &netlink.Addr{IPNet: ipNet(address), Flags: unix.IFA_F_NODAD}
	if address.Addr().Is6() {
		const forever = 1<<32 - 1
		a.ValidLft, a.PreferedLft = forever, 0
	}
	return a
}

// DropAddress removes the address from whichever link has it, if any.
func DropAddress(ctx context.Context, address netip.Addr) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	endAnnouncements("", address)
	return eachAddress(address, func(h *netlink.Handle, a netlink.Addr) error {
		link, err := h.LinkByIndex(a.LinkIndex)
		if err == nil {
			defer keepSecondaries(link.Attrs().Name, address)()
			err = h.AddrDel(link, &a)
		}
		if err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) && !isNoLink(err) {
			return errs.New(errs.Failed, "take address %s off this host: %w", address, err)
		}
		return nil
	})
}

// keepSecondaries enables promote_secondaries, so that removing a subnet's first IPv4 address does not remove the
// others. restore reverts the setting.
func keepSecondaries(link string, address netip.Addr) (restore func()) {
	file := filepath.Join("/proc/sys/net/ipv4/conf", link, "promote_secondaries")
	was, err := os.ReadFile(file)
	if err != nil || !address.Is4() || strings.TrimSpace(string(was)) == "1" {
		return func() {}
	}
	_ = os.WriteFile(file, []byte("1"), 0) // it costs nothing if there are no others
	return func() { _ = os.WriteFile(file, was, 0) }
}

// HasAddress reports whether a link of the host has the address.
func HasAddress(address netip.Addr) (held bool, err error) {
	err = eachAddress(address, func(*netlink.Handle, netlink.Addr) error { held = true; return nil })
	return held, err
}

// HolderMAC returns the MAC address of the link that has address in a namespace ("" for the host's), or nil.
func HolderMAC(nsPath string, address netip.Addr) net.HardwareAddr {
	_, mac := HolderLink(nsPath, address)
	return mac
}

// HolderLink is HolderMAC, and also returns the link's index.
func HolderLink(nsPath string, address netip.Addr) (index int, mac net.HardwareAddr) {
	_ = within(nsPath, func() error {
		return eachAddress(address, func(h *netlink.Handle, a netlink.Addr) error {
			link, err := h.LinkByIndex(a.LinkIndex)
			if err == nil && len(link.Attrs().HardwareAddr) == 6 {
				index, mac = a.LinkIndex, link.Attrs().HardwareAddr
			}
			return err
		})
	})
	return index, mac
}

// HasCarrier reports whether the link that has address in a namespace ("" for the host's) can send and receive.
func HasCarrier(nsPath string, address netip.Addr) (has bool) {
	_ = within(nsPath, func() error {
		return eachAddress(address, func(h *netlink.Handle, a netlink.Addr) error {
			link, err := h.LinkByIndex(a.LinkIndex)
			has = has || err == nil && link.Attrs().RawFlags&unix.IFF_LOWER_UP != 0
			return err
		})
	})
	return has
}

// eachAddress calls f for each place where the calling thread's network has the address.
func eachAddress(address netip.Addr, f func(*netlink.Handle, netlink.Addr) error) error {
	return withHandle(func(h *netlink.Handle) error {
		have, err := list(func() ([]netlink.Addr, error) { return h.AddrList(nil, netlink.FAMILY_ALL) })
		if err != nil {
			return errs.New(errs.Failed, "list this host's addresses: %w", err)
		}
		for _, a := range have {
			if got, ok := netip.AddrFromSlice(a.IP); ok && got.Unmap() == address {
				if err := f(h, a); err != nil {
					return err
				}
			}
		}
		return nil
	})
}
