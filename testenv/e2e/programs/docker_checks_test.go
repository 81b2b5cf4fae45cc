package programs

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// adoptAsSet adopts containers of alpha without further flags, and makes them a set.
func adoptAsSet(t *testing.T, s *fixture.Cluster, names string) {
	t.Helper()
	for name := range strings.FieldsSeq(names) {
		s.Do(t, "adopt", name, "--container", "docker:"+name, "--host", "alpha")
	}
	s.Do(t, strings.Fields("label service "+names+" drover/set=all")...)
}

// awaitMorePoints waits for n further restore points, and fails if one fails meanwhile.
func awaitMorePoints(t *testing.T, s *fixture.Cluster, name string, n int) {
	t.Helper()
	for range n {
		last := s.Workload(t, name).Status.Points.Newest
		w := s.AwaitWorkload(t, name, "has another point", func(w api.Workload) bool {
			return w.Status.Points.Newest.After(last) || w.Status.Points.Late != ""
		})
		if late := w.Status.Points.Late; late != "" {
			t.Fatal(late)
		}
	}
}

func TestHealthChecksDisturbNoMoveAndNoRestorePoint(t *testing.T) {
	const all = "c0 c1 c2 c3 db"
	s := dockerCluster(t, "")
	for _, m := range s.Workers {
		on(t, m, "systemd-run --quiet --property StandardOutput=file:/run/events docker events --filter event=health_status")
	}
	// Hardly ever is none of these checks running, and a single failure makes its container unhealthy.
	on(t, s.Alpha, `docker network create --subnet 10.89.0.0/24 own
		set -- -d --network own --init --health-interval 1s --health-retries 1
		docker run "$@" --name db -v /data --health-cmd 'redis-cli -r 2 -i 3 ping'`+redisInImage+`
		for i in 0 1 2 3; do docker run "$@" --name c$i --health-cmd "sleep $i; redis-cli -h db ping" small sleep inf; done`)
	healthy := func(m *cluster.Member) {
		t.Helper()
		soon(t, m, `[ "$(docker inspect `+all+` -f '{{.State.Health.Status}}' | uniq)" = healthy ]`)
		if got := on(t, m, "grep unhealthy /run/events || true"); got != "" {
			t.Fatalf("on %s:\n%s", m.Name, got)
		}
	}
	adoptAsSet(t, s, all)
	healthy(s.Alpha)
	t.Log("they stood still for", s.Move(t, "db", "beta").Blackout)
	healthy(s.Beta)
	s.Do(t, "protect", "db", "--every", "1s")
	awaitMorePoints(t, s, "db", 3)
	healthy(s.Beta)
	s.Do(t, "unprotect", "set/all")

	t.Log("a person's session is not taken for a check")
	on(t, s.Beta, "docker run -d --name lone --health-cmd : --health-interval 1s --health-timeout 1s small sleep inf; docker exec -d lone sleep inf")
	s.Do(t, "adopt", "lone", "--container", "docker:lone", "--host", "beta")
	s.Refuses(t, errs.Refused, []string{"exec session"}, "migrate", "lone", "--to", "alpha")
}

func TestDockerExecAndRestorePointsDoNotDisturbEachOther(t *testing.T) {
	const all = "plain term" // the points of term have only files
	s := dockerCluster(t, "")
	on(t, s.Alpha, `docker network create --subnet 10.89.0.0/24 own
		docker run -d --network own --name plain small sleep inf
		docker run -d --network own --name term -it small sh`)
	adoptAsSet(t, s, all)
	s.Refuses(t, errs.Refused, []string{"have only files"}, "protect", "plain", "--every", "1s")
	s.Do(t, "update", "term", "--accept", "files-only:term")
	s.Do(t, "protect", "plain", "--every", "1s")
	on(t, s.Alpha, `for name in `+all+`; do
		systemd-run --quiet --unit exec-$name --property StandardError=append:/run/refusals --property StandardOutput=append:/run/refusals \
			sh -c "while docker exec $name sleep 0.1; do touch /run/ran-$name; done"
	done`)
	awaitMorePoints(t, s, "plain", 5)
	if got := on(t, s.Alpha, "cat /run/refusals; rm -f /run/ran-*"); got != "" {
		t.Fatal(got)
	}
	soon(t, s.Alpha, "ls /run/ran-plain /run/ran-term")
}

// watchesDocker is a program that follows docker's events, as a reverse proxy does.
const watchesDocker = `perl -e '$SIG{TERM} = sub { exit }; socket S, 1, 1, 0; connect S, pack "S Z*", 1, "/var/run/docker.sock" or die $!;
	syswrite S, "GET /events HTTP/1.0\r\n\r\n"; 1 while <S>'`

func TestContainersThatCannotBeDumpedMoveColdAndAreRecoveredOnTheirFiles(t *testing.T) {
	const all = "agent db proxy term"
	s := dockerCluster(t, "")
	on(t, s.Alpha, `docker network create --subnet 10.89.0.0/24 own
		set -- -d --network own --restart always
		docker run "$@" --name db -i -v data:/data -v /etc/localtime:/etc/localtime`+redisInImage+`
		docker run "$@" --name proxy -v certs:/certs -v /var/run/docker.sock:/var/run/docker.sock --health-cmd : --health-interval 1s small `+watchesDocker+`
		docker run "$@" --name term -it -v data:/common -v /run/docker.sock:/run/docker.sock:ro small sh
		docker run "$@" --name agent --pid host -v /:/host:ro,rslave -v /proc:/hostproc:ro -v /sys:/hostsys:ro small sleep inf
		docker exec proxy sh -c 'rm /etc/issue; echo layer > /new'`)
	adoptAsSet(t, s, all)
	s.Refuses(t, errs.Refused, []string{"docker.sock mounted"}, "migrate", "proxy", "--to", "beta")
	s.Move(t, "db", "beta", "--fallback", "cold")
	dockerHasNothing(t, s.Alpha)

	says := func(want string, args ...string) string {
		t.Helper()
		got := s.Ask(t, args...)
		if got.Code != 0 || !strings.Contains(got.Out+got.Complaint, want) {
			t.Fatalf("%v does not say %q: %+v", args, want, got)
		}
		return got.Out
	}
	on(t, s.Alpha, "mkdir /srv/bucket")
	s.Refuses(t, errs.Refused, []string{"have only files"}, "protect", "db", "--every", "3s", "--offsite", "/srv/bucket")
	for _, name := range []string{"agent", "proxy", "term"} {
		s.Do(t, "update", name, "--accept", "files-only:"+name)
	}
	s.Do(t, "protect", "db", "--every", "3s", "--offsite", "/srv/bucket")
	on(t, s.Beta, `docker exec db redis-cli config set maxclients 77; docker exec proxy sh -c 'echo volume > /certs/key'
		docker exec term sh -c 'echo common > /common/f'`)
	awaitMorePoints(t, s, "proxy", 2)
	says("only files", "list", "points", "agent")
	says("1 of 4 passed, 3 skipped", "drill", "db")
	for _, path := range []string{"/certs/key", "/new", "/var/lib/docker/volumes/certs/_data/key"} {
		says(path, "points", "ls", "proxy:"+path)
	}
	if got := says("/certs", "points", "ls", "proxy", "--recursive", "--offsite"); strings.Contains(got, "/etc/issue") || strings.Contains(got, "/var/lib") {
		t.Errorf("it lists a deleted file or a path of the host:\n%s", got)
	}

	t.Log("a worker that dies in the pause leaves nothing frozen")
	on(t, s.Beta, `freezer=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/$(docker inspect proxy -f '{{.State.Pid}}')/cgroup)/cgroup.freeze
		worker=$(systemctl show --value -p MainPID drover-worker); [ $worker -gt 1 ]
		until read frozen < $freezer; [ $frozen = 1 ]; do sleep 0.005; done; kill -9 $worker; systemctl stop drover-worker`)
	soon(t, s.Beta, "for name in "+all+"; do docker exec $name sh -c : || exit; done")

	powerOff(t, s.Beta)
	says("term: it was started afresh", "recover", "db", "--off", "beta", "--reason", "a test has switched it off")
	for name := range strings.FieldsSeq(all) {
		s.AwaitState(t, name, workload.Running)
	}
	const look = "docker exec proxy cat /new /certs/key; docker exec term sh -c 'cat /common/f; redis-cli -h db config get maxclients'"
	if got := on(t, s.Alpha, look); got != "layer\nvolume\ncommon\nmaxclients\n77" {
		t.Errorf("after the recovery they have %q", got)
	}
}
