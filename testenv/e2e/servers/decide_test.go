package servers

import (
	"regexp"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

func TestAHostGoesOnlyWhenAllThatItHasIsElsewhereOrDecided(t *testing.T) {
	c := fixture.New(t, cluster.Options{})
	c.Do(t, "run", "idle", "--host", "alpha", "--", "sleep", "100000")
	c.Do(t, "protect", "idle", "--every", "3s")
	fixture.Sh(t, c.Alpha.Host, "mkdir /srv/films /srv/letters; fallocate -l 1100M /srv/films/long; echo dear >/srv/letters/first")
	c.AwaitProblem(t, reason.DataUndecided, "alpha")
	if list := c.Do(t, "list", "local", "alpha"); !strings.Contains(list, "drover decide alpha --take /srv/films") {
		t.Errorf("the list does not advise a decision:\n%s", list)
	}
	c.Do(t, "decide", "alpha", "--stay", "/srv/films")
	c.AwaitNoProblem(t, reason.DataUndecided, "alpha")
	c.Do(t, "unprotect", "idle")

	t.Log("a worker that has lost its decisions gets them again")
	sum := c.AwaitUp(t, "alpha").Facts.DecisionsSum
	fixture.Check(t, c.Alpha.Daemon.Stop(t.Context()))
	fixture.Sh(t, c.Alpha.Host, "rm $(grep -rl '\"stay\"' /var/lib/drover)")
	fixture.Check(t, c.Alpha.Restart(t.Context()))
	c.AwaitUp(t, "alpha")
	c.AwaitHost(t, "alpha", "it has its decisions", func(h api.Host) bool { return h.Facts.DecisionsSum == sum })

	c.Do(t, "drain", "alpha", "--probation", "500ms")
	fixture.Sh(t, c.Beta.Host, "test ! -e /srv/films; echo again >>/srv/letters/first")

	t.Log("what appears after the drain keeps the host, until it is copied or given up")
	const writeLate = "mkdir /opt/late; echo late >/opt/late/note; touch -d 2020-01-01 /opt/late/note /opt/late"
	fixture.Sh(t, c.Alpha.Host, writeLate+"; useradd --uid 1800 latecomer")
	if refusal := c.Refuses(t, errs.Conflict, []string{"/opt/late", "account latecomer"}, "rm", "host/alpha"); strings.Contains(refusal.Complaint, "/srv") {
		t.Errorf("it names what has stayed on purpose, or has a later version elsewhere: %s", refusal)
	}
	fixture.Sh(t, c.Beta.Host, writeLate)
	if refusal := c.Refuses(t, errs.Conflict, []string{"latecomer"}, "rm", "host/alpha"); strings.Contains(refusal.Complaint, "/opt/late") {
		t.Errorf("it names what was copied by hand: %s", refusal)
	}
	c.Do(t, "decide", "alpha", "--stay-all")
	c.Do(t, "rm", "host/alpha")
}

func TestThePrintedDecisionTakesAPatchedProgramToAHostWithServices(t *testing.T) {
	c := fixture.New(t, cluster.Options{})
	fixture.Sh(t, c.Alpha.Host, "cp /usr/bin/tail /tmp/tail; echo patched >>/tmp/tail; mv /tmp/tail /usr/bin/tail")
	c.Do(t, "run", "other", "--host", "beta", "--", "sleep", "100000")
	c.Do(t, "run", "follower", "--host", "alpha", "--", "tail", "-f", "/dev/null")

	refusal := c.Ask(t, "migrate", "follower", "--to", "beta")
	advice := regexp.MustCompile("`drover (decide [^`]* --take [^`]*)`").FindStringSubmatch(refusal.String())
	if refusal.Code == 0 || advice == nil {
		t.Fatalf("the move says %s", refusal)
	}
	fixture.Sh(t, c.Beta.Host, "! tail -n 1 /usr/bin/tail | grep -aq 'patched$'")

	c.Do(t, strings.Fields(advice[1])...)
	c.Move(t, "follower", "beta")
	fixture.Sh(t, c.Beta.Host, "tail -n 1 /usr/bin/tail | grep -aq 'patched$'")
}
