package programs

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// composeProject is nginx, an application and PostgreSQL. The application counts in the database over one connection, and
// logs in with a secret. It finds the database by name, and nginx looks it up again every second. Both have one volume.
const composeProject = `mkdir -p /srv/shop; cd /srv/shop; mkdir -m 700 secrets; printf swordfish > secrets/word; echo PORT=80 > .env
cat > app.pl <<'END'
use IO::Socket::INET; use IPC::Open2; $| = 1;
open F, "/run/secrets/word"; $ENV{PGPASSWORD} = <F>;
@psql = (glob("/usr/lib/postgresql/*/bin/psql"), qw(-h db -U postgres -qAtX));
sleep 1 while system(@psql, "-c", "create table if not exists counts (key text primary key, n int)");
open2($from, $to, @psql);
open F, ">/pages/index.html"; print F "shared\n"; close F;
$listener = IO::Socket::INET->new(LocalPort => 8000, Listen => 64, ReuseAddr => 1);
while ($c = $listener->accept) {
	sysread($c, $request, 4096) or next;
	$key = (split " ", $request)[1];
	print $to "insert into counts values ('$key', 1) on conflict (key) do update set n = counts.n + 1 returning n;\n";
	printf $c "HTTP/1.0 200 OK\r\n\r\n%20000s", scalar <$from>;
	close $c;
}
END
cat > nginx.conf <<'END'
daemon off; pid /tmp/pid; error_log stderr; events {}
http { access_log off; resolver 127.0.0.11 valid=1s ipv6=off;
	server { listen 80; set $app app; location / { proxy_pass http://$app:8000; } location /pages/ { root /; } } }
END
cat > compose.yaml <<'END'
services:
  web:
    image: shop
    command: [nginx, -c, /nginx.conf]
    ports: ["${PORT}:80"]
    volumes: ["./nginx.conf:/nginx.conf:ro", "pages:/pages:ro"]
    restart: always
  app:
    image: shop
    command: [perl, /app.pl]
    volumes: ["./app.pl:/app.pl:ro", "pages:/pages"]
    secrets: [word]
    init: true
  db:
    image: shop
    user: postgres
    command: [sh, -c, "PATH=$$(echo /usr/lib/postgresql/*/bin); [ -d $$PGDATA ] || { initdb -N --pwfile /run/secrets/word && echo host all all all password >> $$PGDATA/pg_hba.conf; }; exec postgres -h '*' -k /tmp -c shared_buffers=16MB"]
    environment: {PGDATA: /var/lib/postgresql/shop}
    volumes: ["data:/var/lib/postgresql"]
    secrets: [word]
    restart: unless-stopped
volumes: {data: {}, pages: {}}
secrets: {word: {file: secrets/word}}
END`

// composeImage makes the project's image.
const composeImage = `cd /; mkdir -p /tmp/empty/tmp /tmp/empty/var/lib/postgresql /tmp/empty/var/lib/nginx /tmp/empty/var/log/nginx
	chmod 1777 /tmp/empty/tmp; chown postgres /tmp/empty/var/lib/postgresql
	set -- /usr/sbin/nginx /usr/bin/perl /bin/sh /bin/cat /usr/bin/locale /usr/lib/postgresql/*/bin/postgres /usr/lib/postgresql/*/bin/initdb /usr/lib/postgresql/*/bin/psql
	tar -ch "$@" $(ldd "$@" | grep -o '/[^ :]* ' | sort -u) /usr/lib/*/perl-base /usr/lib/postgresql/*/lib/dict_snowball.so /usr/lib/postgresql/*/lib/plpgsql.so \
		/usr/share/postgresql /usr/share/zoneinfo/UTC /etc/passwd /etc/group -C /tmp/empty tmp var 2>/dev/null | docker import - shop`

func TestAComposeProjectMovesAsASet(t *testing.T) { moveComposeProject(t, "", 1) }

func moveComposeProject(t *testing.T, settings string, rounds int) {
	s := dockerCluster(t, settings)
	on(t, s.Alpha, composeImage+"\n"+composeProject+"\nip address add 10.77.0.63/24 dev eth0; docker compose up -d 2>&1")
	hosttest.Eventually(t, "the shop answers", func() bool {
		v := visit(t, s, "10.77.0.63:80")
		defer v.leave()
		page, _ := v.page("/first")
		return strings.TrimSpace(string(page)) != "" && !strings.Contains(string(page), "html")
	})
	s.Do(t, "adopt", "shop-web-1", "--container", "docker:shop-web-1", "--host", "alpha", "--address", "10.77.0.63/24")
	s.Refuses(t, errs.Refused, []string{"container shop-app-1, which is no service, have the volume shop_pages"}, "migrate", "shop-web-1", "--to", "beta")
	s.Do(t, "adopt", "--all", "--host", "alpha")
	finds(t, doctorAccepts(t, s, "shop-db-1", "beta"), "GO set", "compose project shop")

	answered, stop := shoppers(t, s, "10.77.0.63:80")
	answered()
	const ids = "cd /srv/shop; docker compose ps --quiet --status running | sort"
	for i := range 2 * rounds {
		from, to := s.Workers[i%2], s.Workers[1-i%2]
		s.Do(t, "uncordon", to.Name)
		s.Do(t, "drain", from.Name)
		answered()
		dockerHasNothing(t, from)
		on(t, from, "! docker compose -f /srv/shop/compose.yaml up -d; [ -z \"$(docker network ls --quiet --filter name=shop)\" ]")
		before := on(t, to, ids)
		if after := on(t, to, "cd /srv/shop; docker compose up -d >&2; "+ids); after != before || strings.Count(after, "\n") != 2 {
			t.Fatalf("on %s, compose had the containers\n%s\nand now has\n%s", to.Name, before, after)
		}
		if got := on(t, to, "cd /srv/shop; stat -c %a secrets; docker compose exec web cat /pages/index.html"); got != "700\nshared" {
			t.Errorf("on %s, the secrets' mode and the common volume are %q", to.Name, got)
		}
	}
	stop()
	t.Log(s.Do(t, "list", "moves"))
	if left := on(t, s.Beta, "docker volume ls --quiet; find /srv -mindepth 1"); left != "" {
		t.Errorf("beta still has:\n%s", left)
	}
	on(t, s.Alpha, "cd /srv/shop; docker compose down --volumes --timeout 1 2>&1; [ ! -e compose.yaml.moved ]")
	dockerHasNothing(t, s.Alpha)
}

func TestAComposeProjectIsNotCreatedAnewOnItsFormerHost(t *testing.T) {
	s := dockerCluster(t, "")
	// systemd would expand %b. Compose 2.40 fails in a folder whose % is not followed by two hexadecimal digits.
	const project = "cd '/srv/100%ba $hop'; "
	on(t, s.Alpha, `mkdir '/srv/100%ba $hop'; `+project+`cat > compose.yaml <<'END'
name: shop
services:
  db: {image: small, container_name: db, restart: always, stop_grace_period: 0s, volumes: ["data:/data"], command: [redis-server, --dir, /data]}
volumes: {data: {}}
END
		printf '[Service]\nType=oneshot\nExecStart=/bin/sh /srv/up\n[Install]\nWantedBy=multi-user.target' > /etc/systemd/system/up.service
		printf '#!/bin/sh\ndocker rm -f db\ndocker run -d \\\n --name db small sleep inf' > /srv/up
		docker compose up -d 2>&1; systemctl enable up 2>&1`)
	adopt := []string{"adopt", "db", "--container", "docker:db", "--host", "alpha"}
	s.Refuses(t, errs.Refused, []string{"unit up.service creates a container db"}, adopt...)
	on(t, s.Alpha, "cat > /srv/up <<'END'\nexec 2>/srv/said; "+project+"docker compose down; docker compose up -d\nEND")
	s.Do(t, adopt...)
	s.Do(t, "protect", "db", "--every", "1h", "--tcp", "6379")
	newestPoint(t, s, "db")

	t.Log("after a boot its file returns with the cluster's confirmation")
	w := s.Workload(t, "db")
	powerOff(t, s.Alpha)
	powerOn(t, s.Alpha)
	awaitNext(t, s, w, workload.HostDown)
	on(t, s.Alpha, project+`[ "$(ls)" = compose.yaml ]; docker compose ps --quiet | grep .`)
	newestPoint(t, s, "db")

	t.Log("after a recovery it does not")
	powerOff(t, s.Alpha)
	s.Do(t, "recover", "db", "--off", "alpha", "--reason", "a test has switched it off")
	powerOn(t, s.Alpha)
	soon(t, s.Alpha, "systemctl is-active multi-user.target && [ $(systemctl show -P ConditionResult up) = no ] && ! sh /srv/up && grep 'no configuration file' /srv/said")
	on(t, s.Alpha, project+"! docker compose up -d --force-recreate; ! pgrep redis; docker rm db; docker run -d --name db --stop-timeout 0 small sleep inf")
	dockerSays(t, s.Alpha, "{{.State.Status}}", "exited")
	s.Do(t, "rm", "db", "--host", "alpha")
	on(t, s.Alpha, project+"docker rm --force db; ! docker compose up -d")
	on(t, s.Alpha, project+"cp compose.yaml.moved compose.yaml")
	awaitFailedRepair(t, s, "compose.yaml is back")
	on(t, s.Alpha, project+"rm compose.yaml")
	awaitFailedRepair(t, s, "")

	t.Log("it returns with the project, but not with a move that is rolled back")
	dockerRollsBack(t, s, "db", s.Alpha)
	on(t, s.Alpha, project+"[ ! -e compose.yaml ]")
	s.Move(t, "db", "alpha")
	soon(t, s.Alpha, project+`[ "$(ls)" = compose.yaml ]`)
	s.Do(t, "rm", "--force", "db")
	for _, m := range s.Workers {
		soon(t, m, "! find /etc/systemd/system /etc/tmpfiles.d | grep 'drover-[0-9a-f]\\{64\\}'")
	}
}

func TestAContainerThatWasCreatedAnewJustBeforeAPowerCutComesBack(t *testing.T) {
	s := dockerCluster(t, "")
	const plain = "docker run -d --name plain --restart always --stop-timeout 1 small redis-server --port 7000"
	on(t, s.Alpha, `mkdir /srv/shop; cd /srv/shop; echo 'services: {db: {image: small, container_name: db, restart: always, command: [redis-server]}}' > compose.yaml
		docker compose up -d 2>&1; `+plain)
	names, was := []string{"db", "plain"}, map[string]api.Workload{}
	for _, name := range names {
		s.Do(t, "adopt", name, "--container", "docker:"+name, "--host", "alpha")
		s.Do(t, "protect", name, "--every", "1h")
		newestPoint(t, s, name)
		was[name] = s.Workload(t, name)
	}
	on(t, s.Alpha, "docker stop db plain; docker rm db plain")
	for _, name := range names {
		s.AwaitState(t, name, workload.Exited)
	}
	on(t, s.Alpha, "systemctl kill --kill-whom main -s STOP drover-worker; cd /srv/shop; docker compose up -d 2>&1; "+plain)
	const starts = "docker inspect -f '{{.State.StartedAt}}' db plain"
	before := on(t, s.Alpha, starts)
	powerOff(t, s.Alpha)

	ceres := s.Coordinators[0]
	fixture.Check(t, ceres.Daemon.Kill(t.Context()))
	powerOn(t, s.Alpha)
	soon(t, s.Alpha, `[ $(docker ps -qf status=exited | wc -l) = 2 ] && ! docker start db && ! docker start plain`)
	if now := on(t, s.Alpha, starts); now != before {
		t.Errorf("the boot has started them: at\n%s\nand before it at\n%s", now, before)
	}
	fixture.Check(t, ceres.Restart(t.Context()))
	for _, name := range names {
		awaitNext(t, s, was[name], workload.HostDown)
	}
	on(t, s.Alpha, `[ "$(ls /srv/shop)" = compose.yaml ] && [ $(ls /etc/tmpfiles.d/drover-*.conf | grep -c '[0-9a-f]\{64\}') = 2 ]`)
}

func TestABootStartsNoNewContainerOfAProtectedOnesName(t *testing.T) {
	s := podmanCluster(t, true)
	run := func(name string) string {
		return "podman run -d --replace --name " + name + " --restart always --stop-timeout 0 --network none --log-driver k8s-file small sleep 100000\n"
	}
	const starts, byName = "podman inspect -f '{{.State.StartedAt}}' db.1", "ls /etc/systemd/system/drover-*-name.service"
	on(t, s.Alpha, "systemctl -q enable podman-restart\n"+run("db.1")+run("db-1"))
	s.Do(t, "adopt", "db", "--container", "podman:db.1", "--host", "alpha")
	s.Do(t, "protect", "db", "--every", "1h")
	newestPoint(t, s, "db")

	t.Log("a pin of an earlier release gets the unit and the drop-in")
	for _, list := range []string{byName, "ls /etc/systemd/system/podman-restart.service.d/*"} {
		on(t, s.Alpha, "rm $("+list+")")
		soon(t, s.Alpha, list)
	}

	was := s.Workload(t, "db")
	on(t, s.Alpha, "systemctl kill --kill-whom main -s STOP drover-worker\n"+run("db.1"))
	before := on(t, s.Alpha, starts)
	powerOff(t, s.Alpha)
	ceres := s.Coordinators[0]
	fixture.Check(t, ceres.Daemon.Kill(t.Context()))
	powerOn(t, s.Alpha)
	soon(t, s.Alpha, `systemctl is-active podman-restart || systemctl is-failed podman-restart`)
	t.Log("the other container runs, and has its monitor")
	on(t, s.Alpha, `systemctl is-active podman-restart; [ "$(podman ps --format '{{.Names}}')" = db-1 ]; kill -0 $(podman inspect -f '{{.State.ConmonPid}}' db-1)`)
	if now := on(t, s.Alpha, starts); now != before {
		t.Errorf("the boot has started it: at %s, and before it at %s", now, before)
	}
	fixture.Check(t, ceres.Restart(t.Context()))
	awaitNext(t, s, was, workload.HostDown)

	t.Log("a container that drover follows is pinned at once, also if no point of it can be stored")
	powerOff(t, s.Beta)
	id := on(t, s.Alpha, run("db.1"))
	soon(t, s.Alpha, `[ "$(ls /etc/tmpfiles.d/drover-*.conf)" = /etc/tmpfiles.d/drover-`+id+`.conf ]`)
	powerOn(t, s.Beta)

	t.Log("the name of a stopped service is free")
	s.AwaitState(t, "db", workload.Running)
	s.Do(t, "stop", "db")
	soon(t, s.Alpha, "! "+byName)
	s.Do(t, "start", "db")
	soon(t, s.Alpha, byName)
	s.Do(t, "rm", "--force", "db")
	soon(t, s.Alpha, "! find /etc/systemd/system /etc/tmpfiles.d | grep -e 'drover-[0-9a-f]\\{64\\}' -e podman-restart.service.d")
}

func TestComposeStartsNoServiceThatIsElsewhere(t *testing.T) {
	const pair = "cd /srv/pair; "
	s := dockerCluster(t, "")
	on(t, s.Alpha, "mkdir /srv/pair; "+pair+`cat > compose.yaml <<'END'
x-server: &server {image: small, network_mode: none, command: [redis-server]}
services:
  aa: {<<: *server, container_name: aa}
  bb: {<<: *server, container_name: bb}
  once: {<<: *server, container_name: once, command: [sleep, "0"]}
END
		docker compose up -d 2>&1; docker wait once`)
	lacks := func(m *cluster.Member, name string) {
		t.Helper()
		soon(t, m, pair+`[ "$(ls compose.yaml.moved.away)" = `+name+" ]")
		on(t, m, pair+`docker compose up -d 2>&1 || true; [ -z "$(docker ps --quiet --filter name=`+name+`)" ]`)
	}
	isWhole := func(m *cluster.Member) {
		t.Helper()
		soon(t, m, pair+`[ "$(ls)" = compose.yaml ] && docker container inspect aa bb once`)
	}

	t.Log("the other service is no workload")
	s.Do(t, "adopt", "aa", "--container", "docker:aa", "--host", "alpha")
	s.Move(t, "aa", "beta")
	lacks(s.Beta, "bb")
	s.Move(t, "aa", "alpha")
	isWhole(s.Alpha)
	dockerHasNothing(t, s.Beta)

	t.Log("they move one by one, to a host that has a copy of the file")
	s.Do(t, "adopt", "pair")
	on(t, s.Beta, "mkdir -p /srv/pair; "+pair+"cat > compose.yaml <<'END'\n"+on(t, s.Alpha, pair+"cat compose.yaml")+"\nEND")
	s.Do(t, "migrate", "aa", "--to", "beta", "--alone", "--mode", "cold")
	lacks(s.Beta, "bb")
	s.Do(t, "migrate", "bb", "--to", "beta", "--alone")
	isWhole(s.Beta)

	t.Log("a failover to a fresh host leaves out a member that was stopped after the point")
	on(t, s.Alpha, "rm -r /srv/pair")
	s.Do(t, "protect", "pair", "--every", "1h", "--auto", "--lease", "20s")
	for _, name := range []string{"aa", "bb"} {
		s.AwaitWorkload(t, name, name+" can fail over", func(w api.Workload) bool { return w.Newest != nil && w.Lease != nil && w.Lease.Confirmed })
	}
	on(t, s.Beta, "docker stop bb")
	s.AwaitState(t, "bb", workload.Exited)
	powerOff(t, s.Beta)
	s.AwaitWorkload(t, "aa", "aa runs on alpha", func(w api.Workload) bool { return w.Owner == "alpha" && w.Status.State == workload.Running })
	lacks(s.Alpha, "bb")
	s.Do(t, "recover", "bb", "--off", "beta", "--reason", "a test has switched it off")
	isWhole(s.Alpha)
}
