package year

import (
	"errors"
	"net"
	"slices"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"drover/internal/linux/thread"
)

// flushRules is nft flush ruleset, but for the tables of podman and docker, whose loss is not drover's to repair. Like
// a flush, it leaves a table that a process owns.
const flushRules = `nft list tables | grep -vE ' (netavark|filter|nat|raw)$' | while read -r table; do nft destroy $table || true; done`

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
	ns, err := netns.GetFromPid(w.desk.Pid())
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	err = thread.Doomed(func() error { return netns.Set(ns) }, func() (err error) {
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
