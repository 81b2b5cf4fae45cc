package servers

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/socktab"
	"drover/internal/wait"
)

const (
	// A connection that serves one request is seen only by luck, but leaves a socket in TIME_WAIT for a minute. Where there
	// are such, Find watches for leastWatch, and up to maxWatch while a port's client is unknown.
	leastWatch = 150 * time.Millisecond
	maxWatch   = time.Second
	pollEvery  = 2 * time.Millisecond

	anyState  = 1<<(unix.BPF_TCP_CLOSING+1) - 1
	ofClients = anyState &^ (1<<unix.BPF_TCP_LISTEN | 1<<unix.BPF_TCP_TIME_WAIT | 1<<unix.BPF_TCP_SYN_RECV | 1<<unix.BPF_TCP_FIN_WAIT2)
)

// Workload is a workload whose tree is in the host's network, or a container behind a bridge.
type Workload struct {
	Name    string
	Pid     int // its root, which counts only without a Cgroup
	Cgroup  string
	Address netip.Addr // that moves with it; zero if it has none
	NetNS   string     // the path of such a container's network
	// Names returns the endpoints that its settings name, as HOST:PORT on loopback or a Unix socket's path. It may be nil.
	Names func() []string
}

// Tie says that User depends on Owner.
type Tie struct {
	User, Owner string
	// At is where User connects to. Its port is 0 if it is Owner's address that User uses.
	At   netip.AddrPort
	Path string // of a Unix socket, instead of At
}

// Ends identifies a connection, as one of its sockets sees it.
type Ends struct{ Local, Remote netip.AddrPort }

// FoundPeers is the result of Find.
type FoundPeers struct {
	Ties []Tie
	// Seen and Named are those of the ties that sockets and settings show now.
	Seen, Named []Tie

	bridges
	listeners []listener
	clients   map[Ends]string // who has the client's end of a connection to one of those; "" is no workload
	holders   map[netip.Addr]string
}

type listener struct {
	socktab.TCP
	owner string
}

// Finder finds ties. The zero value is ready to use.
type Finder struct {
	Memory PeerMemory // may be nil

	naming sync.Mutex
	named  map[tree]names
}

// Find returns the ties between these workloads. It includes those of the recorded ones that are between them.
func (f *Finder) Find(ctx context.Context, here []Workload, recorded ...Tie) (*FoundPeers, error) {
	found := &FoundPeers{clients: map[Ends]string{}, holders: map[netip.Addr]string{}}
	if len(here) < 2 {
		return found, nil
	}
	for _, w := range here {
		if w.Address.IsValid() {
			found.holders[w.Address] = w.Name
		}
	}
	var err error
	if found.bridges, err = inspectBridges(here); err != nil {
		return found, err
	}
	if found.Named, err = f.namedTies(here, found); err != nil {
		return found, err
	}
	isHere := func(name string) bool {
		return slices.ContainsFunc(here, func(w Workload) bool { return w.Name == name })
	}
	recorded = slices.DeleteFunc(slices.Clone(recorded), func(t Tie) bool { return !isHere(t.User) || !isHere(t.Owner) })
	found.Ties = slices.Concat(recorded, found.Named)
	found.Seen, err = found.watch(ctx, here)
	found.Ties = slices.Concat(found.Seen, found.Ties)
	return found, err
}

// watch polls the sockets until it knows who uses the workloads' ports, and returns the ties that it has found.
func (f *FoundPeers) watch(ctx context.Context, here []Workload) (ties []Tie, err error) {
	all, err := socktab.ListTCP(anyState)
	if err != nil || len(f.flows) == 0 && !slices.ContainsFunc(all, f.matters) {
		return nil, err
	}
	here = slices.DeleteFunc(slices.Clone(here), func(w Workload) bool { return w.NetNS != "" })
	owners := ownersOf(here)
	f.listeners = owners.listeners(all)
	unknown := map[netip.AddrPort]bool{} // listeners that have had a client lately
	for _, s := range all {
		for _, end := range []netip.AddrPort{s.Local, s.Remote} {
			if l, ok := f.listenerAt(end); ok && s.State == unix.BPF_TCP_TIME_WAIT && s.Remote.Addr().IsLoopback() {
				unknown[l.Local] = true
			}
		}
	}
	ties = f.tiesOfContainers(unknown)
	briefOnes := len(unknown) > 0 && len(here) > 0
	for _, t := range f.Ties {
		if l, ok := f.listenerAt(t.At); ok {
			delete(unknown, l.Local)
		}
	}
	for begun := time.Now(); ; {
		for _, s := range all {
			if t, ok := f.note(s, owners, unknown); ok && !slices.Contains(ties, t) {
				ties = append(ties, t)
			}
		}
		if took := time.Since(begun); !briefOnes || took >= maxWatch || took >= leastWatch && len(unknown) == 0 {
			return ties, nil
		}
		if !wait.Sleep(ctx, pollEvery) {
			return ties, ctx.Err()
		}
		if all, err = socktab.ListTCP(ofClients); err != nil {
			return ties, err
		}
	}
}

// matters reports whether a socket could show a tie.
func (f *FoundPeers) matters(s socktab.TCP) bool {
	return s.Remote.Addr().IsLoopback() || f.holders[s.Local.Addr()] != "" || f.published[s.Remote] != ""
}

// note returns the tie that a socket shows, if any. If it identifies a listener's client, it removes the listener from
// unknown.
func (f *FoundPeers) note(s socktab.TCP, owners owners, unknown map[netip.AddrPort]bool) (Tie, bool) {
	if s.Inode == 0 || !f.matters(s) {
		return Tie{}, false
	}
	user := owners.of(s)
	if holder := f.holders[s.Local.Addr()]; holder != "" && f.published[s.Remote] == "" {
		return Tie{User: user, Owner: holder, At: netip.AddrPortFrom(s.Local.Addr(), 0)}, user != "" && user != holder
	}
	l, ok := f.listenerAt(s.Remote)
	if !ok {
		return Tie{}, false
	}
	f.clients[Ends{s.Local, s.Remote}] = user
	delete(unknown, l.Local)
	return Tie{User: user, Owner: l.owner, At: s.Remote}, user != "" && user != l.owner
}

func (f *FoundPeers) listenerAt(at netip.AddrPort) (listener, bool) {
	if container := f.published[at]; container != "" {
		return listener{socktab.TCP{Local: at}, container}, true
	}
	if i := slices.IndexFunc(f.listeners, func(l listener) bool { return l.Takes(at) }); i >= 0 {
		return f.listeners[i], true
	}
	return listener{}, false
}

// Needs returns the other workload with which a connection of the named one would have to move, or "" if there is none
// that could keep it alive.
func (f *FoundPeers) Needs(name string, c Ends) string {
	if flow, ok := f.flows[c]; ok {
		return f.across(name, c, flow)
	}
	other := f.holders[c.Local.Addr()]
	if other == "" && c.Local.Addr().IsLoopback() && c.Remote.Addr().IsLoopback() {
		other = f.otherEnd(name, c)
	}
	if other == name {
		return ""
	}
	return other
}

// otherEnd returns who has the other end of a loopback connection.
func (f *FoundPeers) otherEnd(name string, c Ends) string {
	if l, ok := f.listenerAt(c.Remote); ok {
		return l.owner
	}
	return f.clientOf(name, c)
}

// clientOf returns who in the host's network has opened a connection that the named workload has accepted.
func (f *FoundPeers) clientOf(name string, c Ends) string {
	if client, seen := f.clients[Ends{c.Remote, c.Local}]; seen {
		return client
	}
	for _, t := range f.Ties { // its client has closed it
		if t.Owner == name && t.At == c.Local {
			return t.User
		}
	}
	return ""
}
