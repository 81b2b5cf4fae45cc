package move

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/files/volumes"
)

// A set is a group of workloads that move together. Each member has a session of its own, and the sessions on one host
// wait for each other at these barriers. The sources pass theirs again in each attempt to freeze.
//
// A connection between two members survives only if neither runs from when the first is dumped. Otherwise the other
// could write to it and close it, and no dump would have that data.
const (
	allCopied   barrier.Point = "copied"       // keeps a container from waiting on the target while another member copies; passed once
	allGranted  barrier.Point = "granted"      // all may freeze, so they can start to hold back new connections
	allDrained  barrier.Point = "drained"      // connections have finished opening and closing, so CRIU can start
	allCaughtUp barrier.Point = "caught up"    // the last rounds are over, so no member is frozen while another still copies
	firstFrozen barrier.Point = "first frozen" // the members that must freeze before the others have; see sockets.FreezeOrder
	allFrozen   barrier.Point = "frozen"       // no member runs
	allClear    barrier.Point = "clear"        // no member needs another attempt; from here on no dump is repeated
	allDumped   barrier.Point = "dumped"       // CRIU has finished; only members with common volumes wait here
	allStaged   barrier.Point = "staged"       // targets: the images and files of all members have arrived
	allHeld     barrier.Point = "held"         // targets: all members are restored
)

// A session waits at most membersTimeout for the other sessions of its set to be opened, and polls every membersPoll.
const membersTimeout, membersPoll = time.Minute, 5 * time.Millisecond

// milestone is something that a session passes once, and that other members of its set wait for.
type milestone struct {
	passed chan struct{}
	once   sync.Once
}

func (m *milestone) pass() { m.once.Do(func() { close(m.passed) }) }

// timeWait counts the time until done is called as a wait for the other members.
func (s *session) timeWait() (done func()) {
	begun := time.Now()
	return func() { s.waited.Add(int64(time.Since(begun))) }
}

// pauseSteps returns what this host has done in the pause.
func (s *session) pauseSteps() []workerapi.PauseStep {
	steps := s.trace.Pause()
	if waited := time.Duration(s.waited.Load()); waited > 0 && len(s.req.With) > 0 && len(steps) > 0 {
		steps = append(steps, workerapi.PauseStep{Name: workerapi.OtherMembers, Took: waited})
	}
	return steps
}

// commonVolumes returns the volumes that the tree shares with other members of its set, or nil.
func (s *session) commonVolumes(ctx context.Context) (*volumes.Common, error) {
	own := volumes.MemberOf(s.req.Spec, s.req.Migration)
	if len(own.Dirs) == 0 {
		return nil, nil //nolint:nilnil // it has nothing in common
	}
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	var others []volumes.Member
	for _, id := range s.req.With {
		if !wait.Until(ctx, membersPoll, func() bool {
			other, err := s.host.find(id)
			if err == nil {
				others = append(others, volumes.MemberOf(other.req.Spec, id))
			}
			return err == nil
		}) {
			return nil, errs.New(errs.Timeout, "migration %s of its set has not begun on %s: %w", id, s.host.cfg.Host, ctx.Err()).WithNext("migrate again")
		}
	}
	return volumes.NewCommon(own, others), nil
}

// floorOfOthers returns the shortest pause that the other members of the set allow, as far as their rounds have shown.
func (s *session) floorOfOthers() (floor time.Duration) {
	for _, id := range s.req.With {
		if other, err := s.host.find(id); err == nil {
			floor = max(floor, time.Duration(other.floor.Load()))
		}
	}
	return floor
}

// tcpPorts returns where a tree listens in its host's network. For a container on a bridge those are its published ports.
func tcpPorts(inv workerapi.Inventory) (ports []netip.AddrPort) {
	for _, l := range inv.Listeners {
		if addr, err := netip.ParseAddr(l.Address); err == nil && strings.HasPrefix(l.Proto, "tcp") {
			ports = append(ports, netip.AddrPortFrom(addr, uint16(l.Port)))
		}
	}
	return ports
}
