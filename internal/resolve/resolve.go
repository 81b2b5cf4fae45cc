// Package resolve finds out whether a name or an address in a setting stands for a given address.
package resolve

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

const lookUpWithin = 5 * time.Second

// LeadsTo reports whether text is addr, or a name that has it. text may end in a port. A name that is not found leads nowhere.
func LeadsTo(ctx context.Context, text string, addr netip.Addr) bool {
	if host, _, err := net.SplitHostPort(text); err == nil {
		text = host
	}
	ctx, cancel := context.WithTimeout(ctx, lookUpWithin)
	defer cancel()
	found, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", text)
	return slices.ContainsFunc(found, func(a netip.Addr) bool { return a.Unmap() == addr })
}
