package doctor

import (
	"net/netip"
	"strings"

	workerapi "drover/worker/api"
)

// mayClash reports whether a listener that follows its host may get the address of one that the host has.
func mayClash(l, have workerapi.Listener) bool {
	_, isSpecific := addressNeeded(have)
	return l.Follows && isSpecific && l.Port == have.Port && l.IsUDP() == have.IsUDP() && strings.Contains(l.Address, ":") == strings.Contains(have.Address, ":")
}

// addressNeeded returns the address that a host must have for the listener; ok is false if any host will do.
func addressNeeded(l workerapi.Listener) (addr netip.Addr, ok bool) {
	addr, err := netip.ParseAddr(l.Address)
	return addr, err == nil && !addr.IsUnspecified() && !addr.IsLoopback()
}
