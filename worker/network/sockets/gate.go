package sockets

import (
	"context"
	"io"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/wait"
	"drover/worker/network"
)

const (
	// drainTime bounds one wait for connections in flight.
	drainTime = 2 * time.Second
	// ackTime is how much of that is also spent waiting for sent but unacknowledged data, which has most likely
	// arrived. A busy server always has some.
	ackTime = 250 * time.Millisecond
	// gateTime bounds how long new connections are held back, even if this process hangs.
	gateTime = 10 * time.Second
	// pollEvery is the interval at which the sockets are listed.
	pollEvery = 2 * time.Millisecond
)

// GatedTree says where a tree's sockets are.
type GatedTree struct {
	Name string
	// NetNS is the path of its own network namespace, "" if it is in the host's.
	NetNS string
	// Pids are its processes, used to find its ports in the host's network.
	Pids []int
	// Stays is true if no address moves with the tree, so its closed connections can finish on this host.
	Stays bool
	// Bridged is set for a container in a set.
	Bridged Bridged
}

// Gate holds back new connections to one tree. It is used by one goroutine at a time. A nil Gate does nothing.
type Gate struct {
	tree      GatedTree
	listeners []inFlightSocket
	filter    io.Closer       // nil if the tree does not listen
	givenUp   map[uint64]bool // cookies of the sockets that Drain timed out on
	timeout   time.Duration
}

// ShutGate begins to hold back new connections to the ports that a tree listens on. The caller opens the gate again. It
// returns nil for a tree that has no port in its host's network.
func ShutGate(t GatedTree) (*Gate, error) { return shut(t, gateTime) }

func shut(t GatedTree, lifetime time.Duration) (*Gate, error) {
	g := &Gate{tree: t, givenUp: map[uint64]bool{}, timeout: drainTime}
	err := network.Within(t.NetNS, func() (err error) {
		if g.listeners, err = listInFlight(1 << listening); err != nil {
			return err
		}
		if t.NetNS == "" {
			own := inodesOf(t.Pids)
			g.listeners = slices.DeleteFunc(g.listeners, func(s inFlightSocket) bool { return !own[s.Inode] })
		}
		if len(g.listeners) > 0 {
			g.filter, err = dropRequests(t, g.listeners, lifetime)
		}
		return err
	})
	if err != nil {
		return nil, errs.New(errs.Failed, "hold back new connections to service %s: %w", t.Name, err)
	}
	if t.NetNS == "" && g.filter == nil {
		return nil, nil //nolint:nilnil // a nil Gate does nothing
	}
	return g, nil
}

// Open admits new connections again. It blocks for an RCU grace period, and is idempotent.
func (g *Gate) Open() {
	if g != nil && g.filter != nil {
		g.filter.Close()
		g.filter = nil
	}
}

// Drain waits until the running tree has no connection in flight. After drainTime it gives up on the rest, and later
// calls ignore them, so that a slow client cannot prevent a move.
func (g *Gate) Drain(ctx context.Context) error {
	for begun := time.Now(); g != nil; {
		waited := time.Since(begun)
		all, err := g.sockets()
		if err != nil {
			return err
		}
		all = slices.DeleteFunc(all, func(s inFlightSocket) bool {
			return g.givenUp[s.Cookie] || !s.queues() && !s.stranded() && (waited >= ackTime || !s.closed())
		})
		if len(all) == 0 || waited >= g.timeout {
			for _, s := range all {
				g.givenUp[s.Cookie] = true
			}
			break
		}
		if !wait.Sleep(ctx, pollEvery) {
			return ctx.Err()
		}
	}
	return nil
}

// Stranded counts the connections that would break if the frozen tree moved now. fresh counts those that Drain has not
// given up on, which are likely to finish if the tree runs a little longer.
func (g *Gate) Stranded() (all, fresh int, err error) {
	if g == nil || g.tree.Stays {
		return 0, 0, nil
	}
	sockets, err := g.sockets()
	for _, s := range sockets {
		n := 0
		if s.stranded() {
			n = 1
		} else if s.queues() { // in the host's network a handshake may end after CRIU has looked
			n = int(s.Waiting)
		}
		if all += n; !g.givenUp[s.Cookie] {
			fresh += n
		}
	}
	return all, fresh, err
}

// sockets lists the tree's listeners and those of its connections that may be in flight. It leaves out peers that have
// stopped answering.
func (g *Gate) sockets() (all []inFlightSocket, err error) {
	states := uint32(1<<listening | 1<<synReceived)
	if !g.tree.Stays {
		states |= closingStates
	}
	err = network.Within(g.tree.NetNS, func() (err error) {
		all, err = listInFlight(states)
		return err
	})
	for i, s := range all {
		all[i].near = g.tree.Bridged.isNear(s)
	}
	if err == nil {
		var onHost []inFlightSocket
		onHost, err = g.tree.Bridged.closedOnHost()
		all = append(all, onHost...)
	}
	if err != nil {
		return nil, errs.New(errs.Failed, "list the connections of service %s: %w", g.tree.Name, err)
	}
	return slices.DeleteFunc(all, func(s inFlightSocket) bool {
		return s.silent() || g.tree.NetNS == "" && !slices.ContainsFunc(g.listeners, s.isOf)
	}), nil
}

// inodesOf returns the inodes of the sockets that these processes have.
func inodesOf(pids []int) map[uint32]bool {
	inodes := map[uint32]bool{}
	for d := range proc.Descriptors(pids...) {
		if inode, is := proc.SocketInode(d.Object()); is {
			inodes[uint32(inode)] = true
		}
	}
	return inodes
}
