package programs

import (
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// deskService evaluates a line of Python for each client, so it touches no data before a test asks for that. Its code is
// larger than anything that travels with a unit's definition.
const deskService = `mkdir /opt/desk; head -c 6M /dev/urandom >/opt/desk/model.bin; cat >/opt/desk/app.py <<'END'
import os, socket, sqlite3
def sql(text):
    with sqlite3.connect("/var/lib/misc/desk.db") as db:
        return db.execute(text).fetchall()
server = socket.create_server(("127.0.0.1", 7700))
while True:
    with server.accept()[0] as c:
        try:
            c.sendall(str(eval(c.makefile().readline())).encode())
        except Exception as e:
            c.sendall(repr(e).encode())
END
printf '%s\n' [Service] 'ExecStart=python3 /opt/desk/app.py' [Install] WantedBy=multi-user.target >/etc/systemd/system/desk.service
systemctl -q enable --now desk
`

// deskData is what the service has written before drover came, and has not touched since.
const deskData = `mkdir -p /var/lib/misc /var/www/html/uploads/2026 '/data/odd name' /home/ann/notes
python3 -c 'import sqlite3; db = sqlite3.connect("/var/lib/misc/desk.db"); db.execute("create table t as select 1 n"); db.commit()'
echo photo >/var/www/html/uploads/2026/a.jpg; chown -R www-data: /var/www/html/uploads
echo odd >'/data/odd name/x'; ln '/data/odd name/x' '/data/odd name/y'; ln -s /data /srv/data
echo note >/home/ann/notes/today; echo info >/etc/aliases.db
cp /usr/bin/sleep /usr/local/bin/helper
python3 -c 'import os; os.setxattr("/usr/local/bin/helper", "security.capability", bytes([1, 0, 0, 2, 0, 4] + [0] * 14))'
`

// deskFiles prints what a user can see of those files.
const deskFiles = `for top in /opt/desk /var/lib/misc/desk.db /var/www/html/uploads /data /srv/data /home/ann /etc/aliases.db /usr/local/bin/helper; do
	find $top -name '.drover-*' -prune -o -printf '%p %y %m %u:%g %l\n' -type f -printf '%n %T@\n' -exec cksum {} \; ; done 2>&1 | sort
python3 -c 'import os; print(os.getxattr("/usr/local/bin/helper", "security.capability"))'`

func askDesk(t *testing.T, m *cluster.Member, line string) string {
	t.Helper()
	soon(t, m, "ss -ltn | grep -q :7700")
	return on(t, m, `python3 -c 'import socket, sys; c = socket.create_connection(("127.0.0.1", 7700)); c.sendall(sys.stdin.buffer.read()); print(c.recv(999).decode())' <<'END'
`+line+"\nEND")
}

func startDesk(t *testing.T) *fixture.Cluster {
	t.Helper()
	s := unitCluster(t)
	on(t, s.Alpha, deskData+deskService)
	askDesk(t, s.Alpha, "1")
	s.Do(t, "adopt", "desk", "--unit", "desk", "--host", "alpha")
	return s
}

func hasDeskFiles(t *testing.T, m *cluster.Member, want string) {
	t.Helper()
	if got := on(t, m, deskFiles); got != want {
		t.Fatalf("%s has\n%s\nin place of\n%s", m.Name, got, want)
	}
}

func TestFilesThatNobodyHasTouchedMoveAlong(t *testing.T) {
	s := startDesk(t)
	want := on(t, s.Alpha, deskFiles)
	askDesk(t, s.Alpha, `globals().update(program=open("/usr/local/bin/helper"))`)
	s.Move(t, "desk", "beta")
	hasDeskFiles(t, s.Beta, want)
	if got := askDesk(t, s.Beta, `os.path.samefile(program.fileno(), program.name)`); got != "True" {
		t.Errorf("it has another copy of a program open than its path has: %s", got)
	}

	t.Log("changes and removals come back with it")
	askDesk(t, s.Beta, `sql("insert into t values (2)"), os.remove("/var/www/html/uploads/2026/a.jpg"), open("/data/new", "w").write("x")`)
	on(t, s.Beta, "echo sales >>/etc/aliases.db; systemctl restart desk")
	want = on(t, s.Beta, deskFiles)
	askDesk(t, s.Beta, "1")
	s.Move(t, "desk", "alpha", "--mode", "cold")
	hasDeskFiles(t, s.Alpha, want)
	if got := askDesk(t, s.Alpha, `sql("select count(*) from t")`); got != "[(2,)]" {
		t.Errorf("its database has %s rows", got)
	}
}

func TestARecoveryBringsFilesThatNobodyHasTouched(t *testing.T) {
	s := startDesk(t)
	s.Do(t, "protect", "desk", "--every", "1s", "--to", "beta", "--command", "grep -q photo /var/www/html/uploads/2026/a.jpg")
	newestPoint(t, s, "desk")
	askDesk(t, s.Alpha, `sql("insert into t values (2)"), globals().update(table=open("/etc/aliases.db"))`)
	on(t, s.Alpha, "echo sales >>/etc/aliases.db")
	awaitMorePoints(t, s, "desk", 2)
	want := on(t, s.Alpha, deskFiles)

	s.Do(t, "drill", "desk")
	on(t, s.Beta, "test ! -e /opt/desk -a ! -e /data")

	powerOff(t, s.Alpha)
	s.Do(t, "recover", "desk", "--off", "alpha", "--reason", "test")
	hasDeskFiles(t, s.Beta, want)
	if got := askDesk(t, s.Beta, `sql("select count(*) from t"), table.read()`); got != `([(2,)], 'info\nsales\n')` {
		t.Errorf("it finds %s", got)
	}
}

func TestARollbackTakesLocalFilesBack(t *testing.T) {
	s := startDesk(t)
	on(t, s.Beta, "echo own >/etc/aliases.db; mkdir /data; echo mine >/data/mine")
	const files = "find /opt /data /srv /home /etc/aliases.db /usr/local/bin /var/www ! -name '.drover*' -printf '%p %y %m\n' | sort; cat /etc/aliases.db"
	before := on(t, s.Beta, files)
	failsProbation(t, s, "desk", s.Beta, func() { on(t, s.Beta, "pkill -KILL -f '^python3 /opt/desk/app.py'") })
	soon(t, s.Beta, "test ! -e /opt/desk")
	if after := on(t, s.Beta, files); after != before {
		t.Errorf("beta has\n%s\nin place of\n%s", after, before)
	}
}

func TestAHostWithServicesOfItsOwnKeepsWhatIsItsOwn(t *testing.T) {
	s := startDesk(t)
	on(t, s.Alpha, "mkdir -p /root/.ssh /etc/sudoers.d; echo key >/root/.ssh/authorized_keys; echo 'ann ALL=ALL' >/etc/sudoers.d/ann")
	on(t, s.Beta, "mkdir -p '/data/odd name'; echo other >'/data/odd name/x'\n"+onlyUnit("own", "[Service]", "ExecStart=sleep 1d")+"systemctl start own")
	finds(t, doctorRefuses(t, s, "desk", "beta"), "NO-GO local files beta", "/data/odd name/x differs", "drover decide alpha --stay /data")
	s.Do(t, "decide", "alpha", "--stay", "/data")
	s.Move(t, "desk", "beta")
	on(t, s.Beta, "grep -x other '/data/odd name/x' && test -s /var/www/html/uploads/2026/a.jpg -a ! -s /root/.ssh/authorized_keys -a ! -e /etc/sudoers.d/ann")

	t.Log("a large amount needs a decision")
	on(t, s.Beta, "mkdir /srv/films; fallocate -l 1100M /srv/films/a")
	s.Refuses(t, errs.Refused, []string{"/srv/films", "too much"}, "migrate", "desk", "--to", "alpha")
	s.Refuses(t, errs.Refused, []string{"/srv/films", "too much"}, "protect", "desk")
	if said := s.Do(t, "list", "local", "beta"); !strings.Contains(said, "/srv/films") {
		t.Errorf("the list lacks it:\n%s", said)
	}
}

// Samba's daemons share their directories like this.
func TestServicesThatWriteIntoTheSameDirectoriesMoveTogether(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, onlyUnit("pair@", "[Service]", "ExecStartPre=mkdir -p /var/log/pair /run/pair",
		"ExecStart=sh -c 'exec 3>>/var/log/pair/%i 4>/run/pair/%i; echo %i | tee /dev/fd/4 >&3; exec sleep 1d'")+"systemctl start pair@a pair@b")
	soon(t, s.Alpha, "test -s /var/log/pair/a -a -s /var/log/pair/b")
	s.Do(t, "adopt", "--all", "--host", "alpha")
	s.Do(t, "protect", "pair-a", "--every", "1h", "--to", "beta")
	s.Do(t, "unprotect", "pair-a")
	s.Move(t, "pair-a", "beta")
	on(t, s.Beta, "test $(cat /var/log/pair/? /run/pair/? | tr -d '\n') = abab; systemctl is-active pair@b")
	s.Move(t, "pair-a", "alpha", "--mode", "cold")
	soon(t, s.Alpha, "test $(cat /var/log/pair/? | tr -d '\n') = aabb")
}
