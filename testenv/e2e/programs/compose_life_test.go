package programs

import (
	"slices"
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

const inBlog = "cd /srv/blog; "

// blogProject has an application that exits unless its database is ready, which takes that a while.
const blogProject = "mkdir /srv/blog; " + inBlog + `echo VERSION=1 > app.env; cat > compose.yaml <<'END'
services:
  app:
    image: small
    command: [sh, -c, "[ $$(redis-cli -h db get ready) = yes ] && exec redis-server --protected-mode no"]
    env_file: app.env
    ports: ["6379:6379"]
    depends_on: {db: {condition: service_healthy}}
  db:
    image: small
    command: [sh, -c, "(sleep 3; redis-cli set ready yes) & exec redis-server --protected-mode no --save ''"]
    init: true
    healthcheck: {test: "[ $$(redis-cli get ready) = yes ]", interval: 1h, start_period: 1h, start_interval: 1s}
    volumes: ["data:/data"]
  aside: {image: small, profiles: [more], command: [redis-server], restart: always, volumes: ["more:/data"]}
  sick: {image: small, profiles: [more], command: [redis-server], volumes: ["/var/tmp:/data"], healthcheck: {test: "false", interval: 2s, retries: 1}}
volumes: {data: {}, more: {}}
END
`

// blogRuns waits until drover follows the containers that docker has, and the application answers at its address.
func blogRuns(t *testing.T, s *fixture.Cluster, m *cluster.Member) {
	t.Helper()
	soon(t, m, "timeout 2 redis-cli -h 10.77.0.63 ping")
	for _, name := range []string{"blog-app-1", "blog-db-1"} {
		id := on(t, m, "docker inspect -f '{{.Id}}' "+name)
		s.AwaitWorkload(t, name, name+" is followed", func(w api.Workload) bool {
			return w.Status.State == workload.Running && strings.Contains(w.Status.Cgroup, id) && w.Status.Pinned == (w.Protection != nil)
		})
	}
}

func hasNoProblems(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	fixture.Await(t, s, "health is ok", (*client.Client).Health, func(h api.Health) bool { return !h.Partial && len(h.Checks) == 0 })
}

func TestTheUnitOfAProjectFollowsIt(t *testing.T) {
	s := dockerCluster(t, "")
	on(t, s.Alpha, blogProject+`cat > /etc/systemd/system/compose@.service <<'END'
[Unit]
Requires=docker.service
After=docker.service
[Service]
Type=oneshot
RemainAfterExit=yes
WorkingDirectory=/srv/%i
ExecStartPre=/usr/bin/docker compose down
ExecStart=/usr/bin/docker compose up -d
ExecStop=/usr/bin/docker compose down
[Install]
WantedBy=multi-user.target
END
		echo '0 0 1 7 * root cd /srv/blog && docker compose exec -T db redis-cli ping' > /etc/cron.d/blog
		systemctl enable --now compose@blog 2>&1; docker exec blog-db-1 sh -c 'echo kept > /data/file; redis-cli set memory kept'`)
	s.Refuses(t, errs.NotFound, []string{"no compose project blob"}, "adopt", "blob")
	for range 2 {
		s.Do(t, "adopt", "blog", "--address", "10.77.0.63/24")
	}
	hasIt := func(m *cluster.Member) {
		t.Helper()
		blogRuns(t, s, m)
		soon(t, m, inBlog+"systemctl is-enabled compose@blog && systemctl is-active compose@blog && [ ! -e /run/systemd/system/compose@blog.service.d ] && "+
			"grep ^0 /etc/cron.d/blog && docker compose exec -T db cat /data/file")
	}
	const cannotStart = `systemctl start compose@blog; [ $(systemctl is-active compose@blog) = inactive ]; [ -z "$(docker ps -q)" ]; grep this-boot /etc/cron.d/blog`
	s.Do(t, "migrate", "blog", "--to", "beta")
	hasIt(s.Beta)
	on(t, s.Beta, "docker exec blog-db-1 redis-cli get memory | grep kept")
	s.Refuses(t, errs.Conflict, []string{"beta"}, "rearm", "compose@blog", "--host", "alpha", "--old-data")
	on(t, s.Alpha, cannotStart)

	t.Log("an update, a restart of dockerd and a reboot")
	on(t, s.Beta, inBlog+"echo VERSION=2 > app.env; docker compose up -d 2>&1")
	s.Do(t, "protect", "blog", "--every", "1h")
	on(t, s.Beta, "systemctl restart docker")
	hasIt(s.Beta)
	shutDown(t, s.Beta)
	powerOn(t, s.Beta)
	hasIt(s.Beta)
	newestPoint(t, s, "blog-app-1")
	newestPoint(t, s, "blog-db-1")
	hasNoProblems(t, s)

	t.Log("a recovery on its files")
	powerOff(t, s.Beta)
	s.Do(t, "recover", "blog", "--files-only", "--off", "beta", "--reason", "a test has switched it off")
	hasIt(s.Alpha)
	powerOn(t, s.Beta)
	on(t, s.Beta, cannotStart)

	t.Log("it is down, and released")
	on(t, s.Alpha, inBlog+"docker compose down 2>&1")
	s.AwaitProblem(t, reason.ServiceStopped, "alpha")
	s.Do(t, "start", "blog")
	hasIt(s.Alpha)
	s.Refuses(t, errs.Conflict, []string{"is protected"}, "release", "blog")
	s.Do(t, "unprotect", "set/blog")
	s.Do(t, "release", "blog")
	on(t, s.Alpha, `systemctl stop compose@blog; [ -z "$(docker ps -aq)" ]; [ ! -e /etc/systemd/system/compose@blog.service.d ]`)
}

func TestTheMembersOfAProjectFollowCompose(t *testing.T) {
	s := dockerCluster(t, "")
	on(t, s.Alpha, blogProject+`printf '#!/bin/sh\ncd "$(dirname "$0")"\nexec docker compose up' > up; chmod +x up
		printf '[Service]\nExecStart=/srv/blog/up\nRestart=always' > /etc/systemd/system/blog.service; systemctl start blog`)
	soon(t, s.Alpha, "docker exec blog-app-1 redis-cli ping")
	s.Do(t, "adopt", "--all", "--host", "alpha", "--address", "blog=10.77.0.63/24")
	s.Refuses(t, errs.NotFound, nil, "show", "service/blog")

	t.Log("a service that has just started moves along, in the order of depends_on")
	const aside = "blog-aside-1"
	on(t, s.Alpha, inBlog+"docker compose up -d aside 2>&1; docker exec "+aside+" sh -c 'echo kept > /data/file'")
	s.Do(t, "migrate", "blog", "--to", "beta", "--mode", "cold")
	blogRuns(t, s, s.Beta)
	on(t, s.Alpha, "[ $(systemctl is-active blog) = inactive ]")
	soon(t, s.Beta, "systemctl is-active blog && [ ! -e /run/systemd/system/blog.service.d ]")
	on(t, s.Beta, `docker exec `+aside+` cat /data/file; systemctl stop blog; [ -z "$(docker ps -q)" ]; `+inBlog+"docker compose rm -f app db 2>&1")
	awaitCause(t, s, "blog-app-1", workload.StoppedBy)
	s.Do(t, "restart", "blog")
	blogRuns(t, s, s.Beta)

	t.Log("a stopped one keeps its data and its points")
	s.Do(t, "protect", "blog", "--every", "1h")
	on(t, s.Beta, inBlog+"docker compose stop aside 2>&1")
	s.Do(t, "migrate", "blog", "--to", "alpha")
	dockerHasNothing(t, s.Beta)
	s.AwaitWorkload(t, aside, "it is listed with its set", func(w api.Workload) bool { return w.Owner == "alpha" && w.Status.End.IsCarried() && w.Newest != nil })
	hasNoProblems(t, s)
	rejoins := func(m *cluster.Member) {
		t.Helper()
		soon(t, m, inBlog+"docker compose up -d aside && docker exec "+aside+" cat /data/file")
		s.AwaitWorkload(t, aside, "it is a member again", func(w api.Workload) bool {
			return w.Status.State == workload.Running && w.Protection != nil && slices.Contains(w.Protection.With, "blog-db-1")
		})
	}
	rejoins(s.Alpha)
	newestPoint(t, s, aside)

	t.Log("also through a boot and a recovery")
	on(t, s.Alpha, inBlog+"docker compose stop aside 2>&1")
	awaitCause(t, s, aside, workload.StoppedBy)
	powerOff(t, s.Alpha)
	powerOn(t, s.Alpha)
	on(t, s.Alpha, "systemctl start docker")
	for _, name := range []string{"blog-db-1", "blog-app-1"} {
		awaitCause(t, s, name, workload.HostDown)
		s.Do(t, "start", name)
	}
	soon(t, s.Alpha, "[ -e /srv/blog/compose.yaml ]")
	newestPoint(t, s, "blog-app-1")
	newestPoint(t, s, "blog-db-1")
	powerOff(t, s.Alpha)
	s.Do(t, "recover", "blog", "--off", "alpha", "--reason", "a test has switched it off")
	powerOn(t, s.Alpha)
	rejoins(s.Beta)
	on(t, s.Alpha, "! docker start "+aside)

	t.Log("health names what is wrong, and a new service gets the set's protection")
	on(t, s.Beta, inBlog+"docker compose up -d sick 2>&1")
	s.AwaitProblem(t, reason.ServiceDown, "beta")
	s.AwaitProblem(t, reason.ServiceNotAdopted, "")
	s.Refuses(t, errs.Refused, []string{"blog-sick-1 on beta cannot join"}, "migrate", "blog", "--to", "alpha")
	on(t, s.Beta, inBlog+`sed -i 's/sick:.*/well: {image: small, command: [redis-server]}/' compose.yaml; docker compose up -d --remove-orphans well 2>&1`)
	s.AwaitWorkload(t, "blog-db-1", "it has points with the new one", func(w api.Workload) bool { return slices.Contains(w.Protection.With, "blog-well-1") })
	s.AwaitNoProblem(t, reason.ServiceDown, "beta")
}

func TestTheUnitOfAProjectIsRearmedOnItsFormerHost(t *testing.T) {
	s := dockerCluster(t, "")
	on(t, s.Alpha, blogProject+`printf '%s\n' [Service] Type=oneshot RemainAfterExit=yes WorkingDirectory=/srv/blog \
		'ExecStart=/usr/bin/docker compose up -d' > /etc/systemd/system/blog.service; systemctl start blog`)
	s.Do(t, "adopt", "blog", "--address", "10.77.0.63/24")
	s.Do(t, "migrate", "blog", "--to", "beta")
	rearm := []string{"rearm", "blog", "--host", "alpha", "--old-data"}
	for _, member := range []string{"blog-app-1", "blog-db-1"} {
		s.Refuses(t, errs.Conflict, []string{"beta"}, rearm...)
		s.Do(t, "rm", "--force", member)
	}
	s.Refuses(t, errs.Refused, []string{"alpha"}, rearm[:4]...)
	on(t, s.Alpha, `systemctl start blog; [ -z "$(docker ps -q)" ]`)
	for range 2 {
		s.Do(t, rearm...)
	}
	on(t, s.Alpha, "[ ! -e /etc/systemd/system/blog.service.d ]; systemctl start blog; docker exec blog-db-1 redis-cli ping")
	hasNoProblems(t, s)
}
