package wait

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestAnEarlierBroadcastWakesNobody(t *testing.T) {
	var s Signal
	for range 2 {
		s.Broadcast()
		select {
		case <-s.Next():
			t.Fatal("woken without a change")
		default:
		}
	}
}

func TestNoWaiterMissesTheLastChange(t *testing.T) {
	synctest.Test(t, func(*testing.T) { // a missed change is reported as a deadlock
		const changes = 1000
		var (
			s       Signal
			state   atomic.Int32
			waiters sync.WaitGroup
		)
		for range 4 {
			waiters.Go(func() {
				for next := s.Next(); state.Load() < changes; next = s.Next() {
					<-next
				}
			})
		}
		synctest.Wait()
		for range changes {
			state.Add(1)
			s.Broadcast()
		}
		waiters.Wait()
	})
}
