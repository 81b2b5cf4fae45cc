package pod

import (
	"encoding/json"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/worker/network"
	"drover/worker/records"
)

// The replacement has another IP, and its sockets get that. Connections with others are reset at COMMIT, unless the pod asks
// for a relay. The source's connection tracker then translates both ends of each: the peer still talks to the old IP, and
// the replacement to a port of the source. That lasts as long as the source is up.

// relayedFile has the entries of the connection tracker that a container's relays have replaced. It is in Container.Home.
const relayedFile = "relayed.json"

// relaying is locked while the relays of any container change.
var relaying sync.Mutex

// relay passes the connections in a dump's images on to the replacement, which drops their packets until COMMIT.
func relay(r records.Record, images string) error {
	ends, err := image.Ends(images)
	if err != nil {
		return err
	}
	ends = slices.DeleteFunc(ends, func(e image.End) bool {
		peer := e.Peer.Addr()
		return e.Transport != image.TCP || e.Over || !peer.IsGlobalUnicast() || peer == e.Local.Addr()
	})
	var all []image.Connection
	for _, e := range ends {
		all = append(all, image.Connection{Local: e.Local, Peer: e.Peer, Accepted: e.Accepted})
	}
	relaying.Lock()
	defer relaying.Unlock()
	was, err := network.Tracked(all)
	if err != nil || len(was) == 0 {
		return err
	}
	relays, err := plan(ends, was, r.Spec.Pod.NextIPs, network.AddressTowards)
	if err != nil {
		return err
	}
	text, err := json.Marshal(was)
	if err := errors.Join(err, os.WriteFile(filepath.Join(r.Place.Container.Home, relayedFile), text, 0o600), image.Repeer(images, ends)); err != nil {
		return err
	}
	return network.AddFlows(relays)
}

// plan returns the connection tracker's entries that replace was, and sets the new peer of each of the ends. next are
// the replacement pod's addresses. towards returns the address from which this host reaches another.
func plan(ends []image.End, was []network.Flow, next []netip.Addr, towards func(netip.Addr) (netip.Addr, error)) (relays []network.Flow, err error) {
	own, taken := map[netip.Addr]netip.Addr{}, map[netip.AddrPort]int{}
	for i, e := range ends {
		like := slices.IndexFunc(next, func(a netip.Addr) bool { return a.Is4() == e.Local.Addr().Is4() })
		if like < 0 {
			return nil, errs.New(errs.Refused, "the replacement pod has no address like %s", e.Local.Addr())
		}
		now := netip.AddrPortFrom(next[like], e.Local.Port())
		if !own[now.Addr()].IsValid() {
			if own[now.Addr()], err = towards(now.Addr()); err != nil {
				return nil, err
			}
		}
		port, left := sparePort(taken[now])
		if taken[now]++; !left {
			return nil, errs.New(errs.Refused, "%s has too many connections to relay", e.Local)
		}
		ends[i].Peer = netip.AddrPortFrom(own[now.Addr()], port)
		relays = append(relays, was[i].Relayed(e.Local, now, ends[i].Peer))
	}
	return relays, nil
}

// sparePort returns the nth of the ports that Linux does not choose by default.
func sparePort(n int) (port uint16, has bool) {
	const firstHigh, high, lastLow, low = 61000, 4536, 29999, 28976 // below those of NodePorts
	if n < high {
		return uint16(firstHigh + n), true
	}
	return uint16(lastLow - (n - high)), n-high < low
}

// Committed implements driver.Source. The old IP refuses new connections, so that clients try again and find the new one.
func (source) Committed(r records.Record) error {
	if netns := r.Place.Container.NetNS(); netns != "" {
		return network.TurnAway(netns)
	}
	return nil
}

// TakeBack implements driver.Source for the whole pod, whose network the first container that runs again unlocks.
func (source) TakeBack(r records.Record) error {
	relaying.Lock()
	defer relaying.Unlock()
	c := r.Place.Container
	homes, _ := os.ReadDir(filepath.Dir(c.Home)) // then it has not got far
	for _, home := range homes {
		var was []network.Flow
		file := filepath.Join(filepath.Dir(c.Home), home.Name(), relayedFile)
		if text, err := os.ReadFile(file); err == nil && json.Unmarshal(text, &was) == nil { // else nothing was changed
			if err := errors.Join(network.AddFlows(was), os.Remove(file)); err != nil {
				return err
			}
		}
	}
	return network.ClearPodFilter(c.NetNS())
}
