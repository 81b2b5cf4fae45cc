package upgrade

import (
	"strings"
	"testing"

	"drover/internal/compat"
	"drover/testenv/host/hosttest"
)

// keepsWhatWouldBeLeft fails the test unless trees stay on alpha whose directory or program beta, of the first release,
// would not take. It returns a function that moves them once beta is upgraded. A later release must take them at once.
func (f *fleet) keepsWhatWouldBeLeft(t *testing.T) (moves func()) {
	t.Helper()
	alpha, beta := f.member("alpha").Host, f.member("beta").Host
	hosttest.Run(t, alpha, "sh", "-ec", "mkdir /var/lib/diary; echo ours > /var/lib/diary/a; install -D /usr/bin/sleep /opt/own/sleep")
	hosttest.Run(t, beta, "sh", "-ec", "mkdir /var/lib/diary; echo else > /var/lib/diary/a")
	f.ask(t, present, "run", "diary", "--host", "alpha", "--", "sh", "-c", "exec 3>>/var/lib/diary/a; echo open; exec sleep 9999")
	f.ask(t, present, "run", "own", "--host", "alpha", "--", "/opt/own/sleep", "9999")
	hosttest.Eventually(t, "it has opened its file", func() bool { return f.ask(t, present, "logs", "diary") != "" })
	why := map[string]string{"diary": "older release", "own": "/opt/own/sleep"}
	moves = func() {
		t.Helper()
		for name := range why {
			f.move(t, f.old, name, "beta")
		}
		if got := hosttest.Run(t, beta, "cat", "/var/lib/diary/a", "/var/lib/diary.drover-set-aside/a"); got != "ours\nelse" {
			t.Errorf("beta has %q", got)
		}
	}
	if f.format > compat.First {
		moves()
		return func() {}
	}
	for name, words := range why {
		if _, err := f.try(t, present, "migrate", name, "--to", "beta"); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("the move of %s to an older host ends with %v", name, err)
		}
	}
	return moves
}
