package programs

import (
	"testing"

	"drover/testenv/internal/fixture"
)

func closedFilesMove(t *testing.T, s *fixture.Cluster) {
	const script = `mkdir -p /opt/ticker; echo 'echo >>$DIR/ticks; echo >>/srv/tocks/tocks; while sleep 1000; do :; done' >/opt/ticker/run`
	pid := on(t, s.Alpha, script+"; mkdir /srv/ticker /srv/tocks; cd /; DIR=/srv/ticker setsid sh /opt/ticker/run </dev/null >/dev/null 2>&1 & echo $!")
	soon(t, s.Alpha, "pgrep -P "+pid+" sleep")
	s.Do(t, "adopt", "ticker", "--host", "alpha", "--pid", pid)
	s.Move(t, "ticker", "beta")
	on(t, s.Beta, "test -s /srv/ticker/ticks && test -s /srv/tocks/tocks")
	s.Do(t, "rm", "--force", "ticker")
}
