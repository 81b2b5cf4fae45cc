package programs

import (
	"flag"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/host/hosttest"
)

var setUnix = flag.Bool("set-unix", false, "that set also moves with unix sockets, and PostgreSQL with a client that has its socket's directory")

// onUnixSockets makes the programs of shopSite talk over unix sockets. The application writes where nginx has its pages.
var onUnixSockets = strings.NewReplacer(
	`socket.create_connection(("127.0.0.1", 6379)).makefile("rwb"), socket.create_server(("127.0.0.1", 8000))`,
	`socket.socket(socket.AF_UNIX), socket.create_server("/run/shop/socket", family=socket.AF_UNIX)
redis.connect("/run/redis/socket")
redis, log = redis.makefile("rwb"), open("/var/www/html/uploads/log", "ab", 0)`,
	"        redis.flush()", "        redis.flush(), log.write(request[:9] + b'\\n')",
	`[Service]\n`, `[Service]\nRuntimeDirectory=shop\nUMask=0\n`,
	"127.0.0.1:8000;", "unix:/run/shop/socket;",
).Replace(shopSite) + `
mkdir /var/www/html/uploads; echo 'unixsocket /run/redis/socket' >> /etc/redis/redis.conf`

func aSiteOnUnixSocketsMoves(t *testing.T) {
	s := serviceCluster(t, onUnixSockets)
	on(t, s.Alpha, "systemctl start redis-server nginx shop")
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha", "--address", "10.77.0.63/24", "--volume", "/var/www/html")
	s.Do(t, "adopt", "shop", "--unit", "shop", "--host", "alpha", "--volume", "/var/www/html/uploads")
	s.Do(t, "adopt", "cache", "--unit", "redis-server", "--host", "alpha")
	soon(t, s.Alpha, "test -e /var/www/html/uploads/log")
	answered, stop := shoppers(t, s, "10.77.0.63:80")
	answered()
	s.Refuses(t, errs.Refused, []string{"cache and shop talk over a unix socket"}, "migrate", "cache", "--to", "beta")
	for i := range 2 + *setMoves {
		if i == 1 {
			takePids(t, s.Alpha, pidsOf(t, s, "cache"))
		}
		t.Log("blackout", s.Move(t, "shop", s.Workers[(i+1)%2].Name, "--with", "web,cache").Blackout)
		awaitSettled(t, s, "web")
		awaitSettled(t, s, "cache")
		answered()
	}
	stop()
	counts := `echo $(($(for i in 0 1 2 3; do redis-cli get /$i; done | paste -sd+)))`
	if got := strings.Fields(on(t, s.Workers[*setMoves%2], counts+"; wc -l < /var/www/html/uploads/log")); got[0] != got[1] {
		t.Errorf("of %s requests, %s are in the log", got[0], got[1])
	}
}

func postgresMovesWithItsClient(t *testing.T) {
	s := serviceCluster(t, "true")
	unit := on(t, s.Alpha, "unit=postgresql@$(ls /etc/postgresql)-main; systemctl start $unit; echo $unit")
	s.Do(t, "adopt", "db", "--unit", unit, "--host", "alpha")
	// One session lasts, and others begin all the time. The server knows their user by the socket.
	const app = `psql -c 'create table t (n serial, pid int default pg_backend_pid(), lasts bool)'
		{ while psql -qc 'insert into t (lasts) values (false)'; do echo 'insert into t (lasts) values (true);'; done; } | psql -q -v ON_ERROR_STOP=1`
	s.Do(t, "run", "app", "--host", "alpha", "--user", "postgres", "--volume", "/run/postgresql:/run/postgresql", "--", "sh", "-ec", app)
	for i := range 3 + *setMoves {
		host := s.Workers[i%2]
		if i > 0 {
			t.Log("blackout", s.Move(t, "db", host.Name, "--with", "app").Blackout)
			awaitSettled(t, s, "app")
		}
		ask := func(query string) string {
			return on(t, host, "cd /; runuser -u postgres -- psql -Atc '"+query+"' || true")
		}
		before := ask("select count(*) from t where lasts")
		hosttest.Eventually(t, "the application writes", func() bool {
			now := ask("select count(*) from t where lasts")
			return now != before && now != "0" && !strings.Contains(now, "ERROR")
		})
		if got := ask("select count(distinct pid) from t where lasts"); got != "1" {
			t.Fatalf("the application has had %s lasting sessions", got)
		}
		s.Refuses(t, errs.Refused, []string{"volume"}, "migrate", "db", "--to", "gamma", "--alone", "--reset-connections")
	}
}
