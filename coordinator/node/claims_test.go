package node

import (
	"testing"
	"testing/synctest"
)

func TestANameIsClaimedUntilItsWorkHasEnded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Claims
		end := make(chan struct{})
		c.Go("web", func() { <-end })
		c.Go("web", func() { t.Error("web is worked on twice") })
		if _, free := c.Take("web"); free || c.Taken("db") {
			t.Errorf("web is free: %t; db is taken: %t", free, c.Taken("db"))
		}
		close(end)
		synctest.Wait()
		if c.Taken("web") {
			t.Error("web is still claimed")
		}
	})
}
