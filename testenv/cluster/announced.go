package cluster

import (
	"context"
	"net"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"drover/configs"
	"drover/internal/wait"
	"drover/testenv/host"
)

// FollowAnnouncements stands in for a site's routing daemons, until ctx is done. It gives a host in the workers' subnet
// a route to each address of a network with --announce table, by the worker that announces the lowest metric.
func FollowAnnouncements(ctx context.Context, follower *host.Host, workers []*Member) {
	announced := &netlink.Route{Table: configs.DefaultWorker().AnnounceTable}
	for wait.Sleep(ctx, 100*time.Millisecond) {
		best := map[string]netlink.Route{}
		for _, m := range workers {
			address, _, _ := strings.Cut(m.Options.Address, "/")
			withRoutesOf(m.Host, func(h *netlink.Handle) {
				all, _ := h.RouteListFiltered(netlink.FAMILY_V4, announced, netlink.RT_FILTER_TABLE) // it is asked again soon
				for _, r := range all {
					if have, ok := best[r.Dst.String()]; !ok || r.Priority < have.Priority {
						best[r.Dst.String()] = netlink.Route{Dst: r.Dst, Gw: net.ParseIP(address), Priority: r.Priority}
					}
				}
			})
		}
		withRoutesOf(follower, func(h *netlink.Handle) {
			for _, r := range best {
				_ = h.RouteReplace(&netlink.Route{Dst: r.Dst, Gw: r.Gw}) // likewise
			}
		})
	}
}

// withRoutesOf calls f unless the host is down.
func withRoutesOf(of *host.Host, f func(*netlink.Handle)) {
	ns, err := netns.GetFromPid(of.Pid())
	if err != nil {
		return
	}
	defer ns.Close()
	if h, err := netlink.NewHandleAt(ns, unix.NETLINK_ROUTE); err == nil {
		defer h.Close()
		f(h)
	}
}
