package worker

import (
	"context"
	"io"
	"net/netip"
	"time"

	coordinatorapi "drover/coordinator/api"
	"drover/internal/model/workload"
	"drover/worker/network"
)

// listenFor is how long a link must be silent to count as dead.
const listenFor = time.Second

// quarantine runs the warden until ctx is done.
func (a *Agent) quarantine(ctx context.Context) {
	if err := network.RemoveEndedMutes(); err != nil {
		a.log.Warn("filters that do nothing stay on a link", "error", err)
	}
	a.warden.Run(ctx)
}

// warded adapts the Agent to network.QuarantineHost.
type warded struct{ a *Agent }

func (w warded) Protected(ctx context.Context) map[string][]string {
	byLink := map[string][]string{}
	here, _ := w.a.Workloads(ctx) // the heartbeat logs why there are none
	for _, st := range here {
		if st.Points != nil {
			for _, link := range linksOf(st.Spec) {
				byLink[link] = append(byLink[link], st.Name)
			}
		}
	}
	return byLink
}

// linksOf returns the links of this host that a workload sends on.
func linksOf(s workload.Spec) []string {
	if address, err := netip.ParsePrefix(s.Address); err == nil {
		if link, err := network.LinkFor(s.Link, address); err == nil {
			return []string{link}
		}
	}
	return network.Uplinks()
}

func (warded) Hears(ctx context.Context, link string) bool {
	hears, err := network.Hears(ctx, link, listenFor)
	return hears || err != nil
}

func (w warded) Mute(link string, names []string) (io.Closer, error) {
	return w.a.services.Mute(link, names)
}

// notOwned returns the workloads that can send packets from this host although the record does not assign them to it.
func notOwned(here []workload.Status, reply coordinatorapi.HeartbeatReply) (names []string) {
	for _, st := range here {
		_, owned := reply.Epochs[st.Name]
		_, outdated := reply.Outdated[st.Name]
		silent := st.State == workload.Fenced || st.State == workload.Exited || st.State == workload.Lost
		if (!owned || outdated) && !silent {
			names = append(names, st.Name)
		}
	}
	return names
}
