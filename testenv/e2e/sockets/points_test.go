package sockets

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/testenv/internal/fixture"
)

func TestARecoveryTakesNoSocketPathFromAnotherProgram(t *testing.T) {
	c := newSite(t)
	s := dial(t, c)
	s.keep(t, "door", "socket(AF_UNIX)")
	s.expect(t, `kept["door"].bind("/run/lock/door"), kept["door"].listen()`, "(None, None)")
	c.Do(t, "protect", "server", "--every", "1h")
	fixture.Sh(t, c.Beta.Host, `systemd-run --unit other python3 -c '
import signal, socket
s = socket.socket(socket.AF_UNIX)
s.bind("/run/lock/door"), s.listen(), signal.pause()'`)
	fixture.AwaitSh(t, c.Beta.Host, "the other program listens", "test -S /run/lock/door")
	fixture.Check(t, c.Alpha.Kill(t.Context()))
	c.AwaitSilent(t, "alpha")
	c.Refuses(t, errs.Refused, []string{"another program here listens at /run/lock/door"}, "recover", "server", "--off", "alpha", "--reason", "a test")
	fixture.Sh(t, c.Beta.Host, "systemctl stop other")
	c.Do(t, "recover", "server", "--off", "alpha", "--reason", "a test")
	dial(t, c).expect(t, `kept["door"].getsockname()`, "/run/lock/door")
}

func TestAnObstacleThatOnlyADumpFindsLeavesPointsWithFiles(t *testing.T) {
	c := newSite(t)
	s := dial(t, c)
	s.keep(t, "pair", "pair_of(7)")
	s.expect(t, `__import__("fcntl").fcntl(kept["pair"][0], 10, 34)`, "0") // F_SETSIG
	c.Do(t, "update", "server", "--accept", "files-only:server")
	c.Do(t, "protect", "server", "--every", "1h")
	if points := c.Points(t, "server").Points; !slices.ContainsFunc(points, func(p api.Point) bool { return p.Contents.FilesOnly != "" }) {
		t.Errorf("no point has only files: %+v", points)
	}
}
