package upgrade

import (
	"testing"

	"drover/internal/errs"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// keepsWhatWouldBeLeft fails the test unless trees stay on alpha whose directory or program beta, of the first release,
// would not take. It returns a function that moves them once beta is upgraded. A later release must take them at once.
func (f *fleet) keepsWhatWouldBeLeft(t *testing.T) (moves func()) {
	t.Helper()
	alpha, beta := f.Alpha.Host, f.Beta.Host
	fixture.Sh(t, alpha, "mkdir /var/lib/diary; echo ours > /var/lib/diary/a; install -D /usr/bin/sleep /opt/own/sleep")
	fixture.Sh(t, beta, "mkdir /var/lib/diary; echo else > /var/lib/diary/a")
	f.ask(t, present, "run", "diary", "--host", "alpha", "--", "sh", "-c", "exec 3>>/var/lib/diary/a; echo open; exec sleep 9999")
	f.ask(t, present, "run", "own", "--host", "alpha", "--", "/opt/own/sleep", "9999")
	fixture.Await(t, f.Cluster, "it has opened its file", fixture.LogsOf("diary", 1), func(line string) bool { return line != "" })
	moves = func() {
		t.Helper()
		for _, name := range []string{"diary", "own"} {
			f.move(t, f.old, name, "beta")
		}
		if got := hosttest.Run(t, beta, "cat", "/var/lib/diary/a", "/var/lib/diary.drover-set-aside/a"); got != "ours\nelse" {
			t.Errorf("beta has %q", got)
		}
	}
	if f.format > 1 {
		moves()
		return func() {}
	}
	f.refuses(t, errs.Unavailable, "migrate diary --to beta", "older release")
	f.refuses(t, errs.Refused, "migrate own --to beta", "/opt/own/sleep")
	return moves
}
