package upgrade

import (
	"testing"

	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// takesFilesAlong fails the test unless beta takes the directory and the program of trees that move there.
func (f *fleet) takesFilesAlong(t *testing.T) {
	t.Helper()
	alpha, beta := f.Alpha.Host, f.Beta.Host
	fixture.Sh(t, alpha, "mkdir /var/lib/diary; echo ours > /var/lib/diary/a; install -D /usr/bin/sleep /opt/own/sleep")
	fixture.Sh(t, beta, "mkdir /var/lib/diary; echo else > /var/lib/diary/a")
	f.ask(t, present, "run", "diary", "--host", "alpha", "--", "sh", "-c", "exec 3>>/var/lib/diary/a; echo open; exec sleep 9999")
	f.ask(t, present, "run", "own", "--host", "alpha", "--", "/opt/own/sleep", "9999")
	fixture.Await(t, f.Cluster, "it has opened its file", fixture.LogsOf("diary", 1), func(line string) bool { return line != "" })
	for _, name := range []string{"diary", "own"} {
		f.move(t, f.old, name, "beta")
	}
	if got := hosttest.Run(t, beta, "cat", "/var/lib/diary/a", "/var/lib/diary.drover-set-aside/a"); got != "ours\nelse" {
		t.Errorf("beta has %q", got)
	}
}
