package watching

import (
	"regexp"
	"strconv"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

var order = regexp.MustCompile(`<order> (\d+)`)

// countsOn waits until a follower is ahead of a workload's present log, and fails if it has missed a number.
func countsOn(t *testing.T, c *fixture.Cluster, followed func() string, name string) {
	t.Helper()
	var newest []string
	hosttest.Eventually(t, "the log ends in a number", func() bool {
		newest = order.FindStringSubmatch(c.Do(t, "logs", name, "-n", "1"))
		return newest != nil
	})
	last := must(strconv.Atoi(newest[1]))(t) + 2
	has := func(n int) bool { return strings.Contains(followed(), "<order> "+strconv.Itoa(n)+"\n") }
	hosttest.Eventually(t, "the follower goes on", func() bool { return has(last) })
	for n := 1; n < last; n++ {
		if !has(n) {
			t.Fatalf("%d is missing in:\n%s", n, followed())
		}
	}
	t.Logf("%d lines were repeated", strings.Count(strings.Split(followed(), "<order> "+strconv.Itoa(last)+"\n")[0], "<order>")+1-last)
}

func TestTheLogOfADockerContainerIsFollowedAcrossAMove(t *testing.T) { followsContainer(t, "docker") }
func TestTheLogOfAPodmanContainerIsFollowedAcrossAMove(t *testing.T) { followsContainer(t, "podman") }

func followsContainer(t *testing.T, manager string) {
	t.Parallel()
	c := fixture.New(t, cluster.Options{Systemd: true, With: []string{manager}})
	if manager == "docker" {
		fixture.Sh(t, c.Alpha.Host, "systemctl start docker")
		fixture.Sh(t, c.Beta.Host, "systemctl start docker")
	}
	fixture.Sh(t, c.Alpha.Host, `tar -ch /usr/bin/perl $(ldd /usr/bin/perl | grep -o '/[^ ]*') | `+manager+` import - small
		`+manager+` run -d --name shop small /usr/bin/perl -e '$SIG{TERM} = sub { print "bye\n"; exit }; $| = 1; warn "open\n";
			while (++$n) { print "<order> $n\n"; select undef, undef, undef, 0.25 }'`)
	c.Do(t, "adopt", "shop", "--host", "alpha", "--container", manager+":shop")
	follower := hosttest.Start(t, c.Coordinators[0].Host, "logs", "sh", "-c", "drover logs shop -f; echo ended with $?")
	countsOn(t, c, follower.Log, "shop")
	if got := c.Do(t, "logs", "shop", "--stream", "stderr", "--since", "1h"); strings.TrimSpace(got) != "open" {
		t.Errorf("its stderr is %q", got)
	}
	c.Move(t, "shop", "beta")
	countsOn(t, c, follower.Log, "shop")
	c.Do(t, "stop", "shop")
	hosttest.Eventually(t, "the follower ends", func() bool { return strings.Contains(follower.Log(), "ended with") })
	if last := c.Do(t, "logs", "shop", "-n", "1"); strings.TrimSpace(last) != "bye" || !strings.Contains(follower.Log(), "bye\nended with 0") {
		t.Errorf("its last line is %q, and the follower has:\n%s", last, follower.Log())
	}

	pid := fixture.Sh(t, c.Alpha.Host, "setsid sleep infinity </dev/null >/dev/null 2>&1 & echo $!")
	c.Do(t, "adopt", "plain", "--host", "alpha", "--pid", pid)
	c.Refuses(t, errs.NotFound, []string{"plain process"}, "logs", "plain")
}
