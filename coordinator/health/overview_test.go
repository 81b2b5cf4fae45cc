package health

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/wait"
)

func TestManyViewsShareOneLook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r reused[int]
		var views sync.WaitGroup
		looks := 0
		for range 20 {
			views.Go(func() {
				for end := time.Now().Add(10 * time.Second); time.Now().Before(end); wait.Sleep(t.Context(), 10*time.Millisecond) {
					r.get(0, func() int { wait.Sleep(t.Context(), 20*time.Millisecond); looks++; return looks })
				}
			})
		}
		if views.Wait(); looks != 10 {
			t.Errorf("%d looks of 20 ms in 10 simulated seconds", looks)
		}
	})
}
