package programs

import (
	"fmt"
	"strings"
	"sync"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// hubProject has three servers at one address. side is in the network of front, and has a client of that which exits
// if its connection breaks. git publishes its own port. The network back has IPv6, a range and a static address.
const hubProject = `mkdir -p /srv/hub /opt/hub; echo open > /opt/hub/file; cd /srv/hub; echo 'WORD=<a&b>' > .env; cat > compose.yaml <<'END'
x-server: &server {image: small, init: true, stop_grace_period: 5s, command: [redis-server, --protected-mode, "no", --save, ""]}
services:
  front:
    <<: *server
    ports: ["6379:6379", "7000:7000"]
    networks: {default: {}, back: {ipv4_address: 10.89.0.9}}
  git:
    <<: *server
    ports: ["` + containerAddress + `:2222:6379"]
    networks: [default, back]
  side:
    <<: *server
    network_mode: service:front
    env_file: .env
    volumes: ["/opt/hub:/opt/hub:ro"]
    command: [sh, -c, 'exec 5</opt/hub/file; until redis-cli ping; do sleep 1; done; redis-cli -r -1 -i 0.2 incr "$$WORD" & exec redis-server --port 7000 --protected-mode no --save ""']
  once: {image: small, command: [sleep, "0"]}
networks:
  back: {enable_ipv6: true, ipam: {config: [{subnet: 10.89.0.0/24, ip_range: 10.89.0.128/25}, {subnet: "fd89::/64"}]}}
END
	ip address add ` + containerAddress + `/24 dev eth0; docker compose up -d 2>&1`

var hubMembers = []string{"hub-front-1", "hub-git-1", "hub-side-1"}

// hubCluster has hubProject on alpha, as the set hub.
func hubCluster(t *testing.T) *fixture.Cluster {
	t.Helper()
	s := dockerCluster(t, "")
	on(t, s.Beta, "mkdir -p /opt/hub; echo open > /opt/hub/file")
	on(t, s.Alpha, hubProject)
	for i, name := range hubMembers {
		adopt := []string{"adopt", name, "--container", "docker:" + name, "--host", "alpha", "--fallback", "cold"}
		if i == 0 {
			adopt = append(adopt, "--address", containerAddress+"/24")
		}
		s.Do(t, adopt...)
		s.Do(t, "label", "service", name, "drover/set=hub")
	}
	return s
}

// hubClients connects to each of the servers once it is up, and returns a function that counts over those connections.
func hubClients(t *testing.T, s *fixture.Cluster, m *cluster.Member) (count func()) {
	t.Helper()
	lines, n := map[string]*line{}, 0
	for _, port := range []string{"6379", "2222", "7000"} {
		soon(t, m, "[ $(timeout 5 redis-cli -h "+containerAddress+" -p "+port+" set n 0) = OK ]")
		lines[port] = dialLine(t, s, containerAddress, port)
	}
	return func() {
		t.Helper()
		n++
		for port, l := range lines {
			if got, err := l.ask("INCR n"); got != fmt.Sprint(":", n) || err != nil {
				t.Fatalf("port %s counts %q, not %d: %v", port, got, n, err)
			}
		}
	}
}

// hubIsUpToDate fails if compose creates one of the servers or networks anew.
func hubIsUpToDate(t *testing.T, m *cluster.Member) {
	t.Helper()
	const ids = "docker compose ps --quiet front git side; docker network ls --quiet"
	soon(t, m, "test -e /srv/hub/compose.yaml")
	on(t, m, `cd /srv/hub; before=$(`+ids+`); docker compose up -d >&2; [ "$before" = "$(`+ids+`)" ]; docker wait hub-once-1`)
}

func TestAComposeProjectKeepsItsAddressesAndPorts(t *testing.T) {
	s := hubCluster(t)
	count := hubClients(t, s, s.Alpha)
	count()
	if said := s.Do(t, "doctor", "hub", "--to", "beta"); strings.Contains(said, "target's address") || strings.Contains(said, "lose its port") {
		t.Errorf("the doctor warns of ports that move:\n%s", said)
	}
	s.Refuses(t, errs.Refused, []string{"one network namespace"}, "migrate", "hub-side-1", "--to", "beta", "--alone")

	t.Log("a rollback after the freeze keeps the connections of all")
	s.Do(t, "decide", "alpha", "--stay", "/opt/hub/file") // else it would come along
	ctx, cancel := fixture.Context(t)
	defer cancel()
	spoil := sync.OnceFunc(func() { on(t, s.Beta, "mv /opt/hub/file /opt/hub/gone") })
	if m, _ := s.Migrate(ctx, func(api.Migration) { spoil() }, "hub-side-1", "beta"); m.Verdict != migration.Abort || !strings.Contains(m.Reason, "opt/hub/file") {
		t.Fatalf("the move ended with %q: %s", m.Verdict, m.Reason)
	}
	on(t, s.Beta, "mv /opt/hub/gone /opt/hub/file")
	count()

	t.Log("so do moves, with an update after each")
	for i, from := range s.Workers {
		to := s.Workers[1-i]
		s.Do(t, "uncordon", to.Name)
		s.Do(t, "drain", from.Name, "--mode", "live", "--probation", "500ms", fmt.Sprint("--reset-connections=", i == 1))
		count()
		on(t, to, "pgrep -f '^redis-cli -r'")
		hubIsUpToDate(t, to)
		was := s.Workload(t, "hub-git-1").Status.Pid
		on(t, to, "cd /srv/hub; docker compose up -d --force-recreate git 2>&1")
		s.AwaitWorkload(t, "hub-git-1", "the update is followed", func(w api.Workload) bool { return w.Status.State == workload.Running && w.Status.Pid != was })
		count = hubClients(t, s, to)
	}

	t.Log("a drill and a recovery")
	s.Do(t, "uncordon", "beta")
	on(t, s.Alpha, "docker exec hub-side-1 redis-cli -p 7000 set word kept")
	s.Do(t, "protect", "hub", "--every", "1h")
	s.Do(t, "drill", "hub-front-1", "--tcp", "7000", "--tcp", "6379")
	powerOff(t, s.Alpha)
	s.Do(t, "recover", "hub", "--off", "alpha", "--reason", "a test has switched it off")
	hubClients(t, s, s.Beta)()
	on(t, s.Beta, "[ $(docker exec hub-front-1 redis-cli -p 7000 get word) = kept ]; docker inspect hub-front-1 | grep 10.89.0.9")
	hubIsUpToDate(t, s.Beta)

	t.Log("new containers that start first take no address of a moved one")
	on(t, s.Beta, `systemctl restart docker
		for i in 1 2 3; do docker run -d --network hub_default --network hub_back small sleep inf; done
		docker start `+strings.Join(hubMembers, " "))
}

func TestAComposeProjectStartsAfreshWhereItsSubnetIsTaken(t *testing.T) {
	s := hubCluster(t)
	hubClients(t, s, s.Alpha)
	on(t, s.Alpha, "docker exec hub-side-1 sh -c 'echo kept > /new'")
	servesOn := func(m *cluster.Member) {
		t.Helper()
		for _, name := range hubMembers {
			s.AwaitWorkload(t, name, name+" runs on "+m.Name, func(w api.Workload) bool { return w.Owner == m.Name && w.Status.State == workload.Running })
		}
		hubClients(t, s, m)()
		hubIsUpToDate(t, m)
		on(t, m, "[ $(docker exec hub-side-1 cat /new) = kept ]; docker inspect hub-front-1 | grep 10.89.0.9")
	}
	takeSubnet := func(from, to *cluster.Member, name string) {
		t.Helper()
		subnet := on(t, from, "docker network inspect hub_default -f '{{(index .IPAM.Config 0).Subnet}}'")
		on(t, to, "docker network rm --force hub_default; docker network create --subnet "+subnet+" "+name)
	}

	t.Log("a drain moves it cold, and then it moves live")
	takeSubnet(s.Alpha, s.Beta, "blog")
	s.Refuses(t, errs.Refused, []string{"which network blog has"}, "migrate", "hub", "--to", "beta")
	s.Do(t, "drain", "alpha")
	servesOn(s.Beta)
	s.Do(t, "uncordon", "alpha")
	s.Move(t, "hub-front-1", "alpha")
	servesOn(s.Alpha)

	t.Log("a recovery by hand")
	takeSubnet(s.Alpha, s.Beta, "wiki")
	if said := s.Ask(t, "protect", "hub-front-1", "--every", "1h"); said.Code != 0 || !strings.Contains(said.Out+said.Complaint, "afresh") {
		t.Fatalf("the protection says: %s%s", said.Out, said.Complaint)
	}
	powerOff(t, s.Alpha)
	if said := s.Ask(t, "recover", "hub", "--off", "alpha", "--reason", "a test has switched it off"); said.Code != 0 || !strings.Contains(said.Complaint, "network wiki") {
		t.Fatalf("the recovery says: %s%s", said.Out, said.Complaint)
	}
	servesOn(s.Beta)

	t.Log("an automatic one")
	powerOn(t, s.Alpha)
	on(t, s.Alpha, "systemctl start docker")
	takeSubnet(s.Beta, s.Alpha, "chat")
	for _, name := range hubMembers {
		newestPoint(t, s, name)
	}
	s.Do(t, "protect", "hub", "--every", "1h", "--auto", "--lease", "20s")
	powerOff(t, s.Beta)
	servesOn(s.Alpha)
	if r := s.Workload(t, "hub-git-1").Recovery; r == nil || !r.FilesOnly {
		t.Errorf("its recovery is %+v", r)
	}
}

func TestAContainerOfDockerJoinsANetworkThatIsInUse(t *testing.T) {
	s := dockerCluster(t, "")
	on(t, s.Alpha, "docker network create edge; for name in db other; do docker run -d --name $name --init --network edge small sleep inf; done")
	s.Do(t, "adopt", "db", "--container", "docker:db", "--host", "alpha")
	s.Refuses(t, errs.Refused, []string{"finds by name in network edge: other"}, "migrate", "db", "--to", "beta")
	s.Do(t, "update", "db", "--accept", "neighbours:edge")
	s.Move(t, "db", "beta")
	s.Refuses(t, errs.Refused, []string{"takes no fixed address"}, "migrate", "db", "--to", "alpha")
	on(t, s.Alpha, `docker rm --force other; docker network rm edge; docker network create --subnet 172.18.0.0/16 edge
		docker run -d --network edge --ip 172.18.0.9 small sleep inf`)
	finds(t, doctorAccepts(t, s, "db", "alpha"), "WARNING container", "may take its address")
	s.Move(t, "db", "alpha")
	// dockerd hears of the container's end late, as on a busy host, and frees its address only then.
	on(t, s.Alpha, "pid=$(systemctl show -P MainPID containerd); kill -STOP $pid; (sleep 1; kill -CONT $pid) >/dev/null 2>&1 &")
	s.Do(t, "stop", "db")
	const address = "{{.NetworkSettings.Networks.edge.IPAddress}}"
	if got := on(t, s.Alpha, "docker inspect -f '"+address+"' $(docker run -d --network edge small sleep inf)"); got != "172.18.0.2" {
		t.Fatalf("a new container has got %s, and not the address of the stopped one", got)
	}
	s.Do(t, "start", "db")
	dockerSays(t, s.Alpha, address, "172.18.0.3")
}
