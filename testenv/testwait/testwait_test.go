package testwait

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

type failing struct {
	testing.TB
	said string
}

func (f *failing) Fatalf(format string, args ...any) { f.said = fmt.Sprintf(format, args...) }

func TestAWaitFailsOnlyAfterItsLimitAndShowsTheGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, due := &failing{TB: t}, time.Now().Add(Limit)
		if Until(f, "it is late", func() bool { return !time.Now().Before(due) }); f.said != "" {
			t.Errorf("what came in time has failed: %s", f.said)
		}
		if Until(f, "it never comes", func() bool { return false }); !strings.Contains(f.said, "it never comes") || !strings.Contains(f.said, t.Name()) {
			t.Errorf("a hang says %q", f.said)
		}
	})
}
