package programs

import (
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

// TestDebiansPostgreSQLIsProtectedAsItComes drills and recovers a database of which no volume was named, on a host
// that has a cluster of its own in the same directories.
func TestDebiansPostgreSQLIsProtectedAsItComes(t *testing.T) {
	s := newCluster(t)
	const (
		psql = "runuser -u postgres -- /usr/lib/postgresql/17/bin/psql -XAtq -v ON_ERROR_STOP=1 -c "
		list = "find /var/lib/postgresql/17/main /var/log/postgresql -type f -printf '%p %s %C@\n' | sort | sha256sum"
	)

	s.Do(t, "run", "db", "--host", "alpha", "--", "pg_ctlcluster", "--foreground", "17", "main", "start")
	soon(t, s.Alpha, psql+"'create table t as select 42 as n'")
	s.Do(t, "protect", "db", "--every", "1h", "--command", psql+"'insert into t values (1); checkpoint'")

	before := on(t, s.Beta, list)
	s.Do(t, "drill", "db")
	if on(t, s.Beta, list) != before {
		t.Error("the drill has changed beta's own cluster")
	}

	s.Do(t, "stop", "db", "--signal", "KILL")
	s.AwaitState(t, "db", workload.Exited)
	on(t, s.Beta, "pg_ctlcluster 17 main start")
	fails(t, s, []string{"another program here listens at"}, "recover", "db")
	on(t, s.Beta, psql+"'select 1'; pg_ctlcluster 17 main stop")
	reader := on(t, s.Beta, "sleep 600 </var/lib/postgresql/17/main/PG_VERSION >/dev/null 2>&1 & echo $!")
	fails(t, s, []string{"is used here by"}, "recover", "db")
	on(t, s.Beta, "kill "+reader)
	before = on(t, s.Beta, "cat /var/log/postgresql/*")
	s.Do(t, "recover", "db")
	if got := on(t, s.Beta, psql+"'insert into t values (100); select sum(n) from t'"); got != "142" {
		t.Errorf("the recovered table adds up to %s", got)
	}
	s.Move(t, "db", "alpha")
	if got := on(t, s.Alpha, psql+"'select sum(n) from t'"); got != "142" || on(t, s.Beta, "cat /var/log/postgresql/*") != before {
		t.Errorf("back on alpha the table adds up to %s, or beta does not have its own files again", got)
	}
}

// pointsFollowIntoNewDirectories protects a tree before it has opened anything.
func pointsFollowIntoNewDirectories(t *testing.T, s *fixture.Cluster) {
	on(t, s.Alpha, "mkdir /var/lib/diary /run/diary; echo closed > /run/diary/note")
	runObedient(t, s, "diary", "--", "sh")
	s.Do(t, "protect", "diary", "--every", "1s")
	obeys(t, s, s.Alpha, "diary", "cd /var/lib/diary; exec 4>open 5>gone; rm gone; echo early >&4", "")
	s.Insist(t, "drill", "diary", "--within", "1s", "--command", // until a point has both directories
		"grep early /var/lib/diary/open && grep closed /run/diary/note && touch /run/diary/new")
	soon(t, s.Beta, "! test -e /var/lib/diary && ! test -e /run/diary")
	s.Do(t, "unprotect", "diary")

	s.Do(t, "checkpoint", "diary", "--dir", "/root/diary")
	obeys(t, s, s.Alpha, "diary", "echo late >&4", "")
	s.Do(t, "stop", "diary")
	s.Do(t, "restore", "diary", "--dir", "/root/diary", "--host", "alpha")
	obeys(t, s, s.Alpha, "diary", "cat open", "early")
	soon(t, s.Alpha, "grep late /var/lib/diary.drover-set-aside/open")
	s.Do(t, "rm", "--force", "diary")
	on(t, s.Alpha, "rm -r /var/lib/diary* /run/diary* /root/diary")
}
