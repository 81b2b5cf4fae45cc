package programs

import (
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// ledgerUnit is a redis that opens its files by the path /var/lib/ledger, where each host has a directory of its own.
const ledgerUnit = `useradd -r -u 872 ledger; install -d -o ledger /var/lib/ledger; touch /var/lib/ledger/own
cat > /etc/systemd/system/ledger.service <<END
[Service]
User=ledger
ExecStart=redis-server --port 6390 --dir /var/lib/ledger --appendonly yes --appendfsync always
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload`

// The service's data lies behind a link, in a directory that only its user can enter, and on beta on a disk of its own.
func TestDataLandsWhereTheServiceSearchesForIt(t *testing.T) {
	s := serviceCluster(t, ledgerUnit)
	gamma := s.Member(t, "gamma")
	on(t, s.Alpha, `rm -r /var/lib/ledger; install -d -o ledger -m 700 /srv/books; install -d -o ledger /srv/books/ledger
		ln -s /srv/books/ledger /var/lib/ledger; systemctl -q enable --now ledger`)
	soon(t, s.Alpha, "redis-cli -p 6390 set v kept | grep -x OK")
	s.Do(t, "adopt", "ledger", "--unit", "ledger", "--host", "alpha", "--volume", "/srv/books/ledger", "--address", "10.77.0.50/24")
	hasData := func(m *cluster.Member) {
		t.Helper()
		soon(t, m, "redis-cli -p 6390 get v | grep -x kept")
		on(t, m, `test -f /var/lib/ledger/appendonlydir/appendonly.aof.manifest; test "$(stat -c '%U %a' /srv/books)" = 'ledger 700'`)
	}

	t.Log("a disk that is not mounted, and an open parent, are refused")
	on(t, s.Beta, `mkdir /var/disk; echo '/var/disk /srv none bind,nofail 0 0' >> /etc/fstab; systemctl daemon-reload`)
	finds(t, doctorRefuses(t, s, "ledger", "beta"), "NO-GO volumes beta", "/srv is not mounted", "mount /srv")
	s.Refuses(t, errs.Refused, []string{"/srv is not mounted"}, "run", "new", "--host", "beta", "--volume", "/srv/new:/data", "--", "sleep", "1000")
	if a := fixture.Try(t, s.Beta.Host, drover, "cluster", "init", "second", "--state-dir", "/srv/state", "--name", "beta"); !a.Is(errs.Refused) || !strings.Contains(a.Complaint, "/srv is not mounted") {
		t.Errorf("a cluster is made below the mount point: %s", a)
	}
	on(t, s.Beta, "mount /srv; mkdir /srv/books")
	finds(t, doctorRefuses(t, s, "ledger", "beta"), "NO-GO volumes beta", "any user could read", "/srv/books")
	on(t, s.Beta, "rmdir /srv/books")

	t.Log("a live move brings the link and the parent")
	s.Move(t, "ledger", "beta")
	s.Insist(t, "restart", "ledger")
	hasData(s.Beta)
	fixture.Await(t, s, "health counts what is set aside", (*client.Client).Health, func(h api.Health) bool { return h.SetAside != nil && h.SetAside.Bytes > 0 })

	t.Log("nobody can start it on an empty directory")
	on(t, s.Beta, "systemctl stop ledger; mv /srv/books/ledger /srv/books/away; install -d -o ledger /srv/books/ledger; ! systemctl start ledger")
	s.AwaitProblem(t, reason.VolumeMissing, "beta")
	s.Ask(t, "start", "ledger")
	on(t, s.Beta, "rmdir /srv/books/ledger; mv /srv/books/away /srv/books/ledger; systemctl start ledger")
	hasData(s.Beta)
	s.AwaitState(t, "ledger", workload.Running)
	s.AwaitNoProblem(t, reason.VolumeMissing, "beta")

	t.Log("so does a cold move, and the host that it leaves gets its own directory back")
	s.Move(t, "ledger", "gamma", "--mode", "cold")
	hasData(gamma)
	soon(t, s.Beta, "test -f /var/lib/ledger/own && test ! -e /srv/books && ! ls /etc/systemd/system | grep -e drover-data -e ledger.service.requires")

	t.Log("and a recovery; a drill changes nothing")
	s.Do(t, "protect", "ledger", "--every", "1h", "--to", "beta")
	s.AwaitWorkload(t, "ledger", "there is a restore point", func(w api.Workload) bool { return w.Status.Points != nil && !w.Status.Points.Newest.IsZero() })
	s.Do(t, "drill", "ledger")
	on(t, s.Beta, "test -f /var/lib/ledger/own")
	powerOff(t, gamma)
	s.Insist(t, "recover", "ledger", "--off", "gamma", "--reason", "the test has ended it")
	s.Insist(t, "restart", "ledger")
	hasData(s.Beta)

	s.Do(t, "decide", "alpha", "--stay-all")
	if said := s.Do(t, "rm", "host/alpha"); !hasAll(said, "/srv/books/ledger", "old data of ledger", "key") {
		t.Errorf("the removal of a host does not say what stays there:\n%s", said)
	}
}

// The other hosts have the empty databases that the packages create. PostgreSQL's link is above its volume, and redis has
// a sandbox that opens its directory by the link's path.
func TestDebiansDatabasesMoveFromBehindLinks(t *testing.T) {
	const psql = "runuser -u postgres -- psql -XAtq -v ON_ERROR_STOP=1 -c "
	s := serviceCluster(t, "")
	gamma := s.Member(t, "gamma")
	on(t, s.Alpha, `for name in postgresql redis; do mv /var/lib/$name /srv/$name; ln -s /srv/$name /var/lib/$name; done
		systemctl -q enable --now postgresql@17-main redis-server`)
	soon(t, s.Alpha, psql+"'create table t as select 42 as n'")
	soon(t, s.Alpha, "redis-cli set v kept | grep -x OK")
	s.Do(t, "adopt", "db", "--unit", "postgresql@17-main", "--host", "alpha")
	s.Do(t, "adopt", "kv", "--unit", "redis-server", "--host", "alpha")
	hasData := func(m *cluster.Member) {
		t.Helper()
		soon(t, m, psql+"'checkpoint' -c 'select n from t' | grep -x 42")
		soon(t, m, "redis-cli save | grep -x OK && redis-cli get v | grep -x kept")
	}
	restartsWithData := func(m *cluster.Member) {
		t.Helper()
		hasData(m)
		s.Insist(t, "restart", "db")
		s.Insist(t, "restart", "kv")
		hasData(m)
	}
	moveBoth := func(to *cluster.Member, flags ...string) {
		t.Helper()
		s.Move(t, "db", to.Name, flags...)
		s.Move(t, "kv", to.Name, flags...)
		restartsWithData(to)
	}

	moveBoth(s.Beta)
	moveBoth(gamma, "--mode", "cold")
	moveBoth(s.Alpha)

	for _, name := range []string{"db", "kv"} {
		s.Do(t, "protect", name, "--every", "1h", "--to", "beta")
		newestPoint(t, s, name)
	}
	s.Do(t, "drill", "db", "--command", "test -f /var/lib/postgresql/17/main/postmaster.pid")
	s.Do(t, "drill", "kv", "--command", "grep -q kept /var/lib/redis/dump.rdb")
	powerOff(t, s.Alpha)
	for _, name := range []string{"db", "kv"} {
		s.Insist(t, "recover", name, "--off", "alpha", "--reason", "the test has ended it")
	}
	restartsWithData(s.Beta)
}

func TestAContainerFindsItsDataBehindALink(t *testing.T) {
	s := podmanCluster(t, true)
	on(t, s.Alpha, `install -d -m 700 /srv/disk; mkdir /srv/disk/db; echo kept > /srv/disk/db/f; ln -s /srv/disk /data
		podman run -d --name db --network none -v /data/db:/data`+redisInImage)
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--volume", "/data/db")
	on(t, s.Beta, "mkdir -p /srv/disk /data")
	finds(t, doctorRefuses(t, s, "db", "beta"), "NO-GO volumes beta", "any user could read", "/srv/disk")
	on(t, s.Beta, "chmod 700 /srv/disk /data")

	s.Move(t, "db", "beta")
	s.Insist(t, "restart", "db")
	soon(t, s.Beta, "podman exec db cat /data/f | grep -x kept")
}
