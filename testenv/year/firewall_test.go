package year

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"drover/internal/linux/thread"
)

// flushRules is nft flush ruleset, but for the tables of podman, docker and the operator, whose loss is not drover's to repair. Like
// a flush, it leaves a table that a process owns.
const flushRules = `nft list tables | grep -vE ' (netavark|filter|nat|raw|operator)$' | while read -r table; do nft destroy $table || true; done`

// reloadFirewall reloads it, and again after a while, as somebody does who is changing its rules.
func (w *world) reloadFirewall(args []string) {
	w.intents.add(reloaded, "firewalls")
	reload := func() {
		for _, m := range w.workers {
			if args[0] == m.Name || args[0] == "all" {
				w.on(m, flushRules)
			}
		}
	}
	reload()
	w.lasts(args)
	reload()
}

// strangerAddress is the desk's second address, which some hosts' firewalls keep away from the workloads that began there.
const strangerAddress = "10.77.0.66"

// isGuarded reports whether a workload's port is closed to the stranger. The last release would leave that rule behind.
func (w *world) isGuarded(d definition) bool { return !w.old && d.kind != run && d.address != "" }

// keepStrangerOut closes a workload's port in the firewall of one host, also for its next boots.
func (w *world) keepStrangerOut(d definition, host string) bool {
	rules := fmt.Sprintf("add table inet operator; add chain inet operator guard { type filter hook prerouting priority raw; }; "+
		"add rule inet operator guard ip saddr %s tcp dport %s drop", strangerAddress, d.port)
	w.guarded.Store(d.name, time.Now())
	return w.on(w.machine(host), fmt.Sprintf("nft '%s'; echo '%[1]s' >> /etc/nftables.conf; sync /etc/nftables.conf", rules))
}

// strangerStaysOut checks rule 13. An operator who has removed or opened a workload, or has got it back from before the rule was
// written, closes it again on its present host.
func (s *settling) strangerStaysOut() *obstacle {
	for _, c := range s.clients {
		if !s.isGuarded(c.definition) {
			continue
		}
		w := s.workloads[c.name]
		opened := slices.DeleteFunc(slices.Clone(w.Spec.Accepted), func(decision string) bool { return !strings.HasPrefix(decision, "host-firewall:") })
		value, _ := s.guarded.Load(c.name)
		since := value.(time.Time)
		isExcused := len(opened) > 0 || w.Recovery != nil && w.Recovery.Point.Before(since) || s.intents.has(removed, c.name) ||
			c.keeper != "" && s.intents.has(removed, c.keeper) || s.record.wentBack(c.name)
		for _, decision := range opened {
			s.try("update", c.name, "--revoke", decision)
		}
		owner := s.machine(w.Owner).address()
		switch {
		case !s.strangerReaches(owner + ":7202"):
			return hindered(5, "the stranger does not even reach the worker of %s", w.Owner)
		case !s.strangerReaches(c.address + ":" + c.port):
		case isExcused:
			s.keepStrangerOut(c.definition, w.Owner)
			return hindered(5, "%s is being closed again", c.name)
		default:
			return hindered(13, "a stranger reaches %s on %s", c.name, w.Owner)
		}
	}
	return nil
}

func (w *world) strangerReaches(address string) bool {
	err := w.inDesksNetwork(func() error {
		dialer := net.Dialer{Timeout: 300 * time.Millisecond, LocalAddr: &net.TCPAddr{IP: net.ParseIP(strangerAddress)}}
		conn, err := dialer.DialContext(w.ctx, "tcp", address)
		if err == nil {
			conn.Close()
		}
		return err
	})
	return err == nil
}

// inDesksNetwork runs f on a thread there.
func (w *world) inDesksNetwork(f func() error) error {
	ns, err := netns.GetFromPid(w.desk.Pid())
	if err != nil {
		return err
	}
	defer ns.Close()
	return thread.Doomed(func() error { return netns.Set(ns) }, f)
}

// oneHostAnswers checks the part of rule 1 that is about addresses, if a firewall was reloaded.
func (s *settling) oneHostAnswers() *obstacle {
	if !s.intents.has(reloaded, "firewalls") {
		return nil
	}
	for _, c := range s.clients {
		if s.inNetwork(c.definition) {
			continue
		}
		links, err := s.whoHas(c.address)
		if s.must(err); len(links) > 1 {
			return hindered(1, "%d links answer for the address of %s", len(links), c.name)
		}
	}
	return nil
}

// whoHas asks for an address by ARP from the desk, and returns the links that answer.
func (w *world) whoHas(address string) (links map[string]bool, err error) {
	err = w.inDesksNetwork(func() (err error) {
		links, err = askARP(net.ParseIP(deskAddress).To4(), net.ParseIP(address).To4())
		return err
	})
	return links, err
}

func askARP(from, wanted net.IP) (links map[string]bool, err error) {
	const arp = 0x0608 // ETH_P_ARP in the network's byte order
	eth0, err := net.InterfaceByName("eth0")
	if err != nil {
		return nil, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, arp)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	request := slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 1}, []byte(eth0.HardwareAddr), []byte(from), make([]byte, 6), []byte(wanted))
	all := &unix.SockaddrLinklayer{Protocol: arp, Ifindex: eth0.Index, Halen: 6, Addr: [8]byte{255, 255, 255, 255, 255, 255}}
	err = errors.Join(unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Usec: 20_000}), unix.Sendto(fd, request, 0, all))
	links = map[string]bool{}
	for began, b := time.Now(), make([]byte, len(request)); time.Since(began) < 100*time.Millisecond; {
		if n, _ := unix.Read(fd, b); n == len(b) && b[7] == 2 && wanted.Equal(b[14:18]) { // a reply, and its sender
			links[string(b[8:14])] = true
		}
	}
	return links, err
}
