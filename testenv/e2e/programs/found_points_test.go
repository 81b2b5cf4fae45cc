package programs

import (
	"strings"
	"testing"

	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// TestDebiansPostgreSQLIsProtectedAsItComes drills and recovers a database of which no volume was named, on a host
// that has a cluster of its own in the same directories.
func TestDebiansPostgreSQLIsProtectedAsItComes(t *testing.T) {
	s := newStage(t)
	const (
		psql = "runuser -u postgres -- /usr/lib/postgresql/17/bin/psql -XAtq -v ON_ERROR_STOP=1 -c "
		list = "find /var/lib/postgresql/17/main /var/log/postgresql -type f -printf '%p %s %C@\n' | sort | sha256sum"
	)
	sh := func(m *cluster.Member, script string) string { return hosttest.Run(t, m.Host, "sh", "-ec", script) }
	s.do(t, "run", "db", "--host", "alpha", "--", "pg_ctlcluster", "--foreground", "17", "main", "start")
	soon(t, s.alpha, psql+"'create table t as select 42 as n'")
	s.do(t, "protect", "db", "--every", "1h", "--command", psql+"'insert into t values (1); checkpoint'")

	before := sh(s.beta, list)
	if a := s.ask(t, "drill", "db"); a.code != 0 {
		t.Fatalf("the drill fails: %s%s", a.out, a.complaint)
	}
	if sh(s.beta, list) != before {
		t.Error("the drill has changed beta's own cluster")
	}

	s.do(t, "stop", "db", "--signal", "KILL")
	s.awaitState(t, "db", workload.Exited)
	sh(s.beta, "pg_ctlcluster 17 main start")
	if a := s.ask(t, "recover", "db"); a.code == 0 || !strings.Contains(a.out+a.complaint, "is used here by") {
		t.Fatalf("beside a server that uses the directories the recovery ends with %d: %s%s", a.code, a.out, a.complaint)
	}
	sh(s.beta, psql+"'select 1'; pg_ctlcluster 17 main stop")
	before = sh(s.beta, "cat /var/log/postgresql/*")
	s.do(t, "recover", "db")
	if got := sh(s.beta, psql+"'insert into t values (100); select sum(n) from t'"); got != "142" {
		t.Errorf("the recovered table adds up to %s", got)
	}
	s.move(t, "db", "alpha")
	if got := sh(s.alpha, psql+"'select sum(n) from t'"); got != "142" || sh(s.beta, "cat /var/log/postgresql/*") != before {
		t.Errorf("back on alpha the table adds up to %s, or beta does not have its own files again", got)
	}
}

// TestPointsFollowATreeIntoNewDirectories protects a tree before it has opened anything.
func TestPointsFollowATreeIntoNewDirectories(t *testing.T) {
	s := newStage(t)
	hosttest.Run(t, s.alpha.Host, "sh", "-ec", "mkdir /var/lib/diary /run/diary; echo closed > /run/diary/note")
	s.runObedient(t, "diary", "--", "sh")
	s.do(t, "protect", "diary", "--every", "1s")
	s.obeys(t, s.alpha, "diary", "cd /var/lib/diary; exec 4>open 5>gone; rm gone; echo early >&4", "")
	hosttest.Eventually(t, "a drill has both directories", func() bool {
		return s.ask(t, "drill", "diary", "--within", "1s", "--command",
			"grep early /var/lib/diary/open && grep closed /run/diary/note && touch /run/diary/new").code == 0
	})
	soon(t, s.beta, "! test -e /var/lib/diary && ! test -e /run/diary")
	s.do(t, "unprotect", "diary")

	s.do(t, "checkpoint", "diary", "--dir", "/root/diary")
	s.obeys(t, s.alpha, "diary", "echo late >&4", "")
	s.do(t, "stop", "diary")
	s.do(t, "restore", "diary", "--dir", "/root/diary", "--host", "alpha")
	s.obeys(t, s.alpha, "diary", "cat open", "early")
	soon(t, s.alpha, "grep late /var/lib/diary.drover-set-aside/open")
}
