package doctor

import (
	"net/netip"
	"os"
	"slices"
	"strings"

	"drover/internal/linux/hostaddr"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// findFollowers marks the listeners of a program that listens on whatever addresses its host has. mentions reports whether
// the program's settings have a word.
func findFollowers(tree *check.Tree, mentions func(word string) bool) error {
	listeners := tree.Inv.Listeners
	own, _ := check.PrefixOf(tree.Spec)
	needsHost := func(l workerapi.Listener) bool {
		addr, needed := addressNeeded(l)
		return needed && !l.Connected && addr != own.Addr()
	}
	if tree.Inv.OwnNetNS || !slices.ContainsFunc(listeners, needsHost) {
		return nil
	}
	addresses, err := hostaddr.List()
	if err != nil {
		return err
	}
	host, err := os.Hostname()
	for i, l := range listeners {
		if !needsHost(l) {
			continue
		}
		isHosts := slices.ContainsFunc(addresses, func(a hostaddr.Address) bool { return a.Addr().String() == l.Address })
		listeners[i].Follows = !isHosts || follows(l, listeners, host, mentions) // it needs no address that it lacks here too
	}
	return err
}

// follows reports whether a program has found the address of a listener by itself, and so would start on another host too.
// Then it has the port at other addresses as well. A link-local one is the surest sign, which counts even if the settings
// have the listener's address for another purpose, as in a DNS zone.
func follows(l workerapi.Listener, all []workerapi.Listener, host string, mentions func(word string) bool) bool {
	hasLocal := false
	for _, other := range all {
		addr, err := netip.ParseAddr(other.Address)
		if err != nil || other.Port != l.Port || other.IsUDP() != l.IsUDP() {
			continue
		}
		if addr.IsLinkLocalUnicast() && !mentions(other.Address) {
			return true
		}
		hasLocal = hasLocal || addr.IsLoopback() || addr.IsUnspecified()
	}
	return hasLocal && !mentions(l.Address) && !mentions(strings.ToLower(host))
}
