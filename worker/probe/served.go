package probe

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	workerapi "drover/worker/api"
	"drover/worker/network"
)

// Port is a port that a service serves, at whichever address.
type Port struct {
	Number int  `json:"number"`
	UDP    bool `json:"udp,omitempty"`
}

func (p Port) String() string {
	if p.UDP {
		return fmt.Sprintf("UDP port %d", p.Number)
	}
	return fmt.Sprintf("TCP port %d", p.Number)
}

// firstUnprivileged is the lowest port that resolvers choose at random for their queries.
const firstUnprivileged = 1024

// Lasting returns the ports of those listeners that a program must have chosen on purpose, each once.
func Lasting(had []workerapi.Listener) (ports []Port) {
	for _, l := range NewPorts(had).fixed {
		if !l.IsUDP() || !l.Connected && l.Port < firstUnprivileged {
			ports = append(ports, Port{Number: l.Port, UDP: l.IsUDP()})
		}
	}
	slices.SortFunc(ports, func(a, b Port) int { return cmp.Or(a.Number-b.Number, strings.Compare(a.String(), b.String())) })
	return slices.Compact(ports)
}

// ServedBy returns the Lasting ports of a tree's processes.
func ServedBy(pids []int) ([]Port, error) {
	own, err := boundBy(pids)
	var listeners []workerapi.Listener
	for _, b := range own {
		l := workerapi.Listener{Proto: "tcp", Port: b.Number}
		if b.UDP {
			l.Proto = "udp"
		}
		listeners = append(listeners, l)
	}
	return Lasting(listeners), err
}

// Listeners returns the sockets of some processes that wait for clients in the network of another.
func Listeners(network int, pids []int) (own []workerapi.Listener, err error) {
	all, err := boundIn(network)
	open := proc.Sockets(pids...)
	for _, b := range all {
		if open[b.inode] {
			own = append(own, workerapi.Listener{Proto: map[bool]string{false: "tcp", true: "udp"}[b.UDP], Address: b.address.String(), Port: b.Number})
		}
	}
	return own, err
}

// boundBy returns the sockets of some processes that wait for clients, in whichever of their networks.
func boundBy(pids []int) (own []bound, err error) {
	for _, pid := range onePerNetwork(pids) {
		all, err := boundIn(pid)
		if err != nil {
			return nil, err
		}
		own = append(own, all...)
	}
	if len(own) == 0 {
		return nil, nil
	}
	open := proc.Sockets(pids...)
	return slices.DeleteFunc(own, func(b bound) bool { return !open[b.inode] }), nil
}

// onePerNetwork returns the first of the processes in each network namespace.
func onePerNetwork(pids []int) (some []int) {
	seen := map[string]bool{"": true} // a process that has ended has none
	for _, pid := range pids {
		if name := proc.Namespace(pid, "net"); !seen[name] {
			seen[name], some = true, append(some, pid)
		}
	}
	return some
}

// bound is a socket that waits for clients.
type bound struct {
	Port
	address netip.Addr
	inode   uint64
	waiting uint32 // connections that it has not accepted
}

// boundIn returns the sockets that wait for clients in the network of a process.
func boundIn(pid int) (all []bound, err error) {
	listeners, err := tcpIn(pid, 1<<socktab.Listening)
	for _, l := range listeners {
		all = append(all, bound{Port{Number: int(l.Local.Port())}, l.Local.Addr(), uint64(l.Inode), l.Waiting})
	}
	for _, name := range []string{"net/udp", "net/udp6"} {
		table, _ := os.ReadFile(proc.Path(pid, name)) // the kernel may lack IPv6
		for s := range socktab.ParseInet(strings.NewReader(string(table))) {
			if s.State == socktab.Unconnected {
				all = append(all, bound{Port: Port{Number: int(s.Local.Port()), UDP: true}, address: s.Local.Addr(), inode: s.Inode})
			}
		}
	}
	return all, err
}

func tcpIn(pid int, states uint32) (all []socktab.TCP, err error) {
	err = network.Within(proc.Path(pid, "ns/net"), func() (err error) {
		all, err = socktab.ListTCP(states)
		return err
	})
	return all, err
}

// Watch finds out whether ports are served, by looking at the kernel's tables again and again. It makes no connection,
// which a program would log, or hold against the client. Its zero value is ready to use.
type Watch struct {
	queued map[uint64]Port // by cookie: the connections that were not accepted at the last look
}

// Look returns the ports on which none of a tree's processes listens, and those at which clients wait, and none has been
// accepted since the last look.
func (w *Watch) Look(pids []int, ports []Port) (closed, stuck []Port, err error) {
	all, err := boundBy(pids)
	if err != nil {
		return nil, nil, err
	}
	for _, p := range ports {
		if !slices.ContainsFunc(all, func(b bound) bool { return b.Port == p }) {
			closed = append(closed, p)
		} else if slices.ContainsFunc(all, func(b bound) bool { return b.Port == p && b.waiting > 0 }) {
			stuck = append(stuck, p)
		}
	}
	before := w.queued
	if w.queued, err = queuedAt(pids, stuck); err != nil {
		return nil, nil, err
	}
	for cookie, p := range before {
		if _, still := w.queued[cookie]; !still {
			stuck = slices.DeleteFunc(stuck, func(other Port) bool { return other == p })
		}
	}
	return closed, stuck, nil
}

// queuedAt returns Watch.queued for some TCP ports.
func queuedAt(pids []int, ports []Port) (map[uint64]Port, error) {
	queued := map[uint64]Port{}
	if len(ports) == 0 {
		return queued, nil
	}
	for _, pid := range onePerNetwork(pids) {
		all, err := tcpIn(pid, 1<<unix.BPF_TCP_ESTABLISHED|1<<unix.BPF_TCP_CLOSE_WAIT)
		if err != nil {
			return nil, err
		}
		for _, c := range all {
			if p := (Port{Number: int(c.Local.Port())}); c.Inode == 0 && slices.Contains(ports, p) {
				queued[c.Cookie] = p
			}
		}
	}
	return queued, nil
}
