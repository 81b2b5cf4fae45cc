package programs

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

func TestAComposeProjectSparesWhatItsTargetHas(t *testing.T) {
	const shop = "mkdir -p /srv/shop; cd /srv/shop; "
	s := dockerCluster(t, containerdStore)
	on(t, s.Alpha, shop+`printf 'WORD=alpha\r\n' > 'the $env'; cat > compose.yaml <<'END'
services:
  db: {image: small, container_name: db, command: [redis-server], env_file: [the $$env], environment: ["A=${FROM_SHELL:?}"], volumes: ["./data:/data"]}
  once: {image: small, command: [sh, -c, "echo ran >> /runs; cat /runs"]}
END
		FROM_SHELL=1 docker compose up -d 2>&1; docker wait shop-once-1`)
	if said := s.Ask(t, "adopt", "shop", "--address", "10.77.0.40/24"); !said.Is(errs.Conflict) {
		t.Fatalf("with the client's address: %s", said)
	}
	s.Do(t, "adopt", "shop")

	t.Log("another project has the same directory, and a newer image of the same name")
	on(t, s.Beta, shop+`tar -c /etc/issue 2>/dev/null | docker import - small
		echo '{name: other, services: {x: {image: small, command: [x], network_mode: none}}}' > compose.yaml; docker compose create 2>&1`)
	s.Refuses(t, errs.Refused, []string{"other-x-1", "/srv/shop/compose.yaml"}, "migrate", "shop", "--to", "beta")
	const has = "docker image inspect -f '{{.Id}}' small; docker ps --all --quiet; find /srv | sort; cat compose.yaml"
	before := on(t, s.Beta, shop+"docker compose down >&2; docker create --name theirs small x >&2; "+has)
	s.Refuses(t, errs.Refused, []string{"container theirs"}, "migrate", "shop", "--to", "beta")
	s.Do(t, "update", "db", "--accept", "image:small")

	t.Log("a rollback leaves both hosts as they were")
	failsProbation(t, s, "db", s.Beta, func() { on(t, s.Beta, "kill -9 $(pgrep -x redis-server)") })
	soon(t, s.Beta, shop+`[ "$(`+has+`)" = '`+before+`' ]`)
	soon(t, s.Alpha, shop+"test -e compose.yaml && docker start --attach shop-once-1")

	t.Log("a move sets the target's file aside, and takes a name that nobody uses")
	on(t, s.Beta, "docker rm theirs")
	s.Move(t, "db", "beta")
	dockerHasNothing(t, s.Alpha)
	soon(t, s.Beta, "grep -r 'name: other' /var/lib/drover/set-aside")
	if got := on(t, s.Beta, shop+"export FROM_SHELL=1; docker compose create 2>&1 | grep Recreate || docker start --attach shop-once-1"); got != "ran\nran\nran" {
		t.Errorf("its ended container says %q", got)
	}

	t.Log("its points have the ended container too")
	s.Do(t, "protect", "shop", "--every", "1h")
	on(t, s.Beta, shop+`echo 'services: {early: {image: small, container_name: aa, command: [redis-server]}}' > compose.override.yaml
		FROM_SHELL=1 docker compose up -d early 2>&1`)
	joins := func(name string) {
		s.AwaitWorkload(t, "db", name+" is protected with it", func(w api.Workload) bool { return slices.Contains(w.Protection.With, name) })
		newestPoint(t, s, name)
	}
	joins("aa")

	t.Log("a service replaces another, and the one that is gone hinders nothing")
	on(t, s.Beta, shop+`docker kill aa; sed -i 's/early/later/; s/name: aa/name: bb/' compose.override.yaml
		FROM_SHELL=1 docker compose up -d --remove-orphans later 2>&1`)
	joins("bb")
	s.AwaitNoProblem(t, reason.WorkloadCrashed, "")
	on(t, s.Alpha, "docker image prune --all --force")
	s.AwaitWorkload(t, "db", "both have points of one instant", func(w api.Workload) bool { return w.Newest.Time.Equal(newestPoint(t, s, "bb").Time) })
	on(t, s.Beta, "docker stop bb") // after its point
	s.AwaitState(t, "bb", workload.Exited)
	powerOff(t, s.Beta)
	s.Do(t, "recover", "shop", "--off", "beta", "--reason", "a test has switched it off")
	on(t, s.Alpha, "docker exec bb redis-cli ping")
	soon(t, s.Alpha, shop+`test -e compose.yaml -a -e compose.override.yaml && [ "$(docker start --attach shop-once-1 | wc -l)" = 4 ]`)

	t.Log("what it has left on the dead host does not block the way back")
	powerOn(t, s.Beta)
	on(t, s.Beta, "systemctl start docker")
	s.AwaitWorkload(t, "db", "beta has a point of it", func(w api.Workload) bool { return w.Newest != nil && w.Newest.Time.After(w.Recovery.Point) })
	s.Do(t, "migrate", "shop", "--to", "beta")
	soon(t, s.Beta, shop+`test -e compose.yaml -a -e compose.override.yaml && [ "$(docker start --attach shop-once-1 | wc -l)" = 5 ]`)
	hasNoProblems(t, s)
}
