package orders

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/worker/internal/supervisor"
)

func TestAServiceGetsItsOwnSignalAndTime(t *testing.T) {
	unit, container := supervisor.Systemd("db"), supervisor.Service{Manager: "docker", Name: "db"}
	for _, c := range []struct {
		service     supervisor.Service
		limit, want time.Duration
	}{
		{unit, time.Hour, time.Hour},
		{unit, 0, 90 * time.Second},
		{container, time.Minute, time.Minute},
		{container, 0, 10 * time.Second},
		{container, -time.Second, forever},
	} {
		got := ownMethod(c.service, supervisor.Stopping{Signal: unix.SIGINT, Limit: c.limit})
		if got != (stopMethod{signal: unix.SIGINT, grace: c.want}) {
			t.Errorf("%s with a timeout of %s: %+v", c.service, c.limit, got)
		}
	}
}
