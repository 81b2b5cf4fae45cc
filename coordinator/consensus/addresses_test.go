package consensus

import (
	"fmt"
	"slices"
	"sync"
	"testing"
)

// The race detector judges this test too: Raft reads a follower's address without its lock.
func TestAnAddressChangesWhileEntriesAreReplicated(t *testing.T) {
	inBubble(t, func(l lab) {
		nodes, _ := l.three()
		defer closeAll(nodes)
		leader := nodes["c1"]
		l.net.Cut("c1", "c3") // nothing is committed without c2
		for round := range 20 {
			moved := Peer{"c2", fmt.Sprint("c2:", round+2)}
			leader.detours.mu.Lock()
			leader.detours.byName["c2"] = detour{from: moved.Address, to: "c2:1"}
			leader.detours.mu.Unlock()
			var proposing sync.WaitGroup
			proposing.Go(func() {
				for i := range 3 {
					l.token(leader, fmt.Sprint(round, "-", i))
				}
			})
			err := leader.Readdress(l.t.Context(), moved)
			proposing.Wait()
			if servers := nodes["c2"].Servers(); err != nil || !slices.Contains(servers, Server{Peer: moved, Voter: true}) {
				l.t.Fatalf("c2 has the members %v: %v", servers, err)
			}
		}
		l.net.Heal("c1", "c3")
	})
}
