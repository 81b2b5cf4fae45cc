package kube

import (
	"errors"
	"flag"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/engine/conns"
	"drover/internal/model/migration"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/clients"
	"drover/testenv/internal/fixture"
	"drover/testenv/testseed"
	"drover/worker/move/rules"
)

var allParts = flag.Bool("all", false, "run all parts of TestPods; without it the seed chooses a few")

// podParts are the subtests of TestPods, in their order.
var podParts = []struct {
	name string
	run  func(*stage, *testing.T)
}{
	{"a drain moves them, and their Services follow", (*stage).drainMoves},
	{"connections are kept", (*stage).connectionsAreKept},
	{"names and ports follow", (*stage).namesAndPorts},
	{"all parts of a pod move", (*stage).allPartsMove},
	{"the probes of a held pod are answered", (*stage).probesAreAnswered},
	{"what cannot move is evicted or blocks", (*stage).unfitPods},
	{"owners see no surplus, and Jobs no failure", (*stage).ownersAreUndisturbed},
	{"readiness and start-up carry over", (*stage).readinessCarriesOver},
	{"a budget holds, and pods that talk move", (*stage).budgetHolds},
	{"a move that waits blocks nothing", (*stage).waitingBlocksNothing},
	{"a queued move outlasts a restart of the coordinator", (*stage).outageIsAwaited},
	{"a pod whose name is still reserved is evicted", (*stage).reservedName},
	{"a rollout and a scale-down wait for a move", (*stage).ownersWait},
	{"Recreate starts no pod beside one that moves", (*stage).recreateWaits},
	{"the Helm chart installs the same", (*stage).chart},
	{"removing drover harms no pod", (*stage).removal}, // last, because it leaves no drover
}

// TestPods has its parts on one cluster, which takes half a minute to make. The webhook's certificate is renewed meanwhile.
func TestPods(t *testing.T) {
	t.Parallel()
	var names []string
	for _, part := range podParts {
		names = append(names, part.name)
	}
	if *allParts {
		names = testseed.Part(t, names)
	} else {
		names = testseed.Next(t, names, 3)
	}
	s := newStage(t, "--certificate-life 1m")
	for _, part := range podParts {
		if slices.Contains(names, part.name) {
			t.Run(part.name, func(t *testing.T) { part.run(s, t) })
		}
	}
}

func (s *stage) drainMoves(t *testing.T) {
	s.start(t, owned("Deployment", "cache", 1, live, redisPod)+service("cache", "10.96.0.50", 6379)+owned("StatefulSet", "db", 1, live, redisPod)+
		owned("Deployment", "plain", 1, "", redisPod), 3)
	for _, app := range []string{"cache", "db", "plain"} {
		s.sh(t, "kubectl exec "+s.pod(t, app).Name+" -- redis-cli set word "+app)
	}
	if said := s.sh(t, "kubectl drover doctor db-0"); !strings.Contains(said, "are reset") || !strings.Contains(said, "keeps its name") {
		t.Errorf("the doctor says:\n%s", said)
	}
	s.sh(t, "kubectl drain alpha --dry-run=server"+drainFlags+"; [ -z \"$(kubectl get pods -l drover.dev/role -o name)\" ]")
	old, idle := s.pod(t, "cache"), dialRedis(t, s.Beta, "10.96.0.50")
	probation := fixture.Halt(t, s.Alpha, migration.Source, rules.EndTree)
	moved := s.background(t, "kubectl drover migrate "+old.Name)
	letGo := probation()
	_ = idle.SetReadDeadline(time.Now().Add(hosttest.Patience))
	if _, err := idle.in.ReadByte(); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("an idle client has got %v", err)
	}
	if _, err := s.lab.Control.Dial(t.Context(), "tcp", old.Status.PodIP+":6379"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a new client of the old address has got %v", err)
	}
	letGo()
	if said, err := moved(); err != nil || !strings.Contains(said, "runs on beta now") {
		t.Fatal(said, err)
	}
	s.sh(t, "kubectl drover migrate --to alpha "+s.pod(t, "cache").Name+"; kubectl drain alpha"+drainFlags)
	s.settled(t, 3)
	for app, want := range map[string]string{"cache": "cache", "db": "db", "plain": ""} {
		p := s.pod(t, app)
		runsOn(t, p, "beta")
		if got := s.sh(t, "kubectl exec "+p.Name+" -- redis-cli get word"); got != want || len(p.OwnerReferences) != 1 || app == "db" && p.Name != "db-0" {
			t.Errorf("%s has %q, and the owners %v", p.Name, got, p.OwnerReferences)
		}
	}
	if got, err := dialRedis(t, s.Alpha, "10.96.0.50").ask("EXISTS word"); got != ":1" {
		t.Errorf("the Service answers %q, %v", got, err)
	}
	if made := s.sh(t, "kubectl get events --field-selector reason=SuccessfulCreate | grep -vc plain"); made != "3" { // with the heading
		t.Errorf("the owners have created further pods: %s", s.sh(t, "kubectl get events --field-selector reason=SuccessfulCreate"))
	}
	s.sh(t, "kubectl describe pod db-0 | grep 'has moved live from db-0 on alpha'")
	s.hasNothingLeft(t)

	t.Log("a moved pod restarts as any other")
	s.sh(t, "kubectl exec db-0 -- redis-cli shutdown || true")
	s.soon(t, "kubectl exec db-0 -- redis-cli ping && kubectl get pod db-0 | grep -E 'Running +1 '")
}

func (s *stage) connectionsAreKept(t *testing.T) {
	// It counts in another pod's redis, through that one's Service, and ends if a number is wrong.
	const user = `{terminationGracePeriodSeconds: 1, restartPolicy: Never, containers: [{name: user, image: IMAGE, command: [perl, -MIO::Socket::INET, -e,
		'sleep 1 until $c = IO::Socket::INET->new(PeerAddr => "10.96.0.51:6379", Timeout => 1); $| = 1;
		for (;;) { print $c "INCR user\r\n"; <$c> eq ":" . ++$n . "\r\n" or die; print "$n\n"; select undef, undef, undef, 0.02 }']}]}`
	s.start(t, owned("Deployment", "cache", 1, kept, redisPod)+service("cache", "10.96.0.51", 6379)+bare("user", kept, user), 2)
	stops := []func(){
		dialRedis(t, s.Alpha, "10.96.0.51").counts(t, "source"), dialRedis(t, s.Beta, "10.96.0.51").counts(t, "target"),
		dialRedis(t, s.lab.Control, s.pod(t, "cache").Status.PodIP).counts(t, "outside"),
	}
	idle, err := clients.Connect(t.Context(), s.Alpha.Host, "10.96.0.51:6379", clients.Redis, conns.Least+8)
	fixture.Check(t, err)
	defer idle.Close()
	s.soon(t, "kubectl logs user | grep -x 3")
	held := fixture.Halt(t, s.Beta, migration.Target, rules.WriteHeld)
	moved := s.background(t, "kubectl drover migrate "+s.pod(t, "cache").Name)
	letGo := held()
	s.abort(t)
	letGo()
	if said, err := moved(); err != nil || !strings.Contains(said, "rolled back") {
		t.Fatal(said, err)
	}
	s.sh(t, "kubectl drain beta"+drainFlags+"; kubectl uncordon beta; kubectl drover migrate user")
	for _, stop := range stops {
		stop()
	}
	_, err = idle.Check()
	fixture.Check(t, err)
	if !slices.ContainsFunc(fixture.Read(t, s.Cluster, fixture.Of((*client.Client).Migrations, "")), func(m api.Migration) bool {
		return m.Phase == migration.Done && m.Progress.Carried >= conns.Least
	}) {
		t.Error("no move has carried the idle connections")
	}
	runsOn(t, s.pod(t, "cache"), "alpha")
	runsOn(t, s.pod(t, "user"), "beta")
	s.soon(t, "[ $(kubectl logs --tail 1 user) -lt $(sleep 0.2; kubectl logs --tail 1 user) ]")
	hasEveryNumber(t, s.sh(t, "kubectl logs user"))
	s.hasNothingLeft(t)
}

func hasEveryNumber(t *testing.T, log string) {
	t.Helper()
	for i, line := range strings.Split(log, "\n") {
		if line != strconv.Itoa(i+1) {
			t.Fatalf("line %d of the log is %q", i+1, line)
		}
	}
}

// postgresPod has an init container, a native sidecar, PostgreSQL, and a client of that over TCP and over a Unix socket.
const postgresPod = `{terminationGracePeriodSeconds: 1, securityContext: {runAsUser: 999, runAsGroup: 999, fsGroup: 999, seccompProfile: {type: RuntimeDefault}},
	initContainers: [
		{name: init, image: IMAGE, volumeMounts: &mounts [{name: data, mountPath: /data}, {name: run, mountPath: /run}, {name: settings, mountPath: /settings},
				{name: data, mountPath: /part, subPath: part}],
			command: [sh, -c, 'echo ran >> /data/init; initdb -N -A trust -D /data/pg >/dev/null; echo host all all all trust >> /data/pg/pg_hba.conf']},
		{name: counter, image: IMAGE, restartPolicy: Always, volumeMounts: *mounts, startupProbe: {exec: {command: [cat, /run/count]}, periodSeconds: 1},
			command: [perl, -e, 'open S, "/settings/colour"; $| = 1; for (;;) { open F, ">/run/new"; seek S, 0, 0; print F <S>; close F; rename "/run/new", "/run/count";
				print ++$n, "\n"; select undef, undef, undef, 0.02 }']}],
	containers: [
		{name: db, image: IMAGE, volumeMounts: *mounts, securityContext: {readOnlyRootFilesystem: true},
			command: [postgres, -D, /data/pg, -h, "*", -k, /run, -c, shared_buffers=16MB, -c, fsync=off],
			readinessProbe: {exec: {command: [psql, -h, /run, -c, select 1]}, periodSeconds: 2}, livenessProbe: {tcpSocket: {port: 5432}, initialDelaySeconds: 10}},
		{name: client, image: IMAGE, volumeMounts: *mounts, lifecycle: {postStart: {exec: {command: [sh, -c, 'echo hook >> /data/init']}}},
			command: [perl, -MIPC::Open2, -e, 'sleep 1 while system "psql", "-qh/run", "-ccreate table if not exists numbers (n int primary key)";
				for $host ("/run", "127.0.0.1") { open2(my $from, my $to, "psql", "-qAth$host"); push @all, [$from, $to] }
				for (;;) { for (@all) { print {$_->[1]} "select 1;\n"; readline($_->[0]) eq "1\n" or die } select undef, undef, undef, 0.05 }']}],
	volumes: [{name: data, emptyDir: {}}, {name: run, emptyDir: {medium: Memory}}, {name: settings, configMap: {name: settings}}]}`

const settings = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: settings}, data: {colour: red}}\n"

func (s *stage) allPartsMove(t *testing.T) {
	s.start(t, settings+owned("Deployment", "pg", 1, live, postgresPod), 1)
	in := func(container, script string) string {
		return s.sh(t, "kubectl exec "+s.pod(t, "pg").Name+" -c "+container+" -- sh -c '"+script+"'")
	}
	s.soon(t, "kubectl exec deployment/pg -c db -- psql -h /run -Atc \"select count(*) from pg_stat_activity where query = 'select 1;'\" | grep -x 2")
	in("client", "for f in /tmp/f /dev/shm/f /run/f /part/f; do echo $f > $f; done")
	const look = `cat /data/init /tmp/f /dev/shm/f /run/f /data/part/f /part/f /run/count /proc/sys/kernel/hostname /proc/sysvipc/shm | perl -pe "s/^ +(\d+) +\d+ .*/\$1/"
		psql -h /run -Atc "select pid from pg_stat_activity where query = \$\$select 1;\$\$ order by 1"`
	want := in("client", look)
	s.sh(t, "kubectl drover doctor "+s.pod(t, "pg").Name)
	for _, to := range []string{"beta", "alpha"} {
		t.Log(s.sh(t, "kubectl drover migrate "+s.pod(t, "pg").Name+" 2>/dev/null"))
		s.settled(t, 1)
		p := s.pod(t, "pg")
		if runsOn(t, p, to); in("client", look) != want {
			t.Errorf("it had\n%s\nand has\n%s", want, in("client", look))
		}
		const namespaces = "ls -l /proc/1/ns/ipc /proc/1/ns/uts /proc/1/ns/net | perl -pe s/.*\\>//; cat /dev/shm/f"
		if a, b := in("db", namespaces), in("counter", namespaces); a != b {
			t.Errorf("one container has\n%s\nand another\n%s", a, b)
		}
		hasEveryNumber(t, s.sh(t, "kubectl logs -c counter "+p.Name))
	}
	s.hasNothingLeft(t)
}

func (s *stage) probesAreAnswered(t *testing.T) {
	const probed = `{terminationGracePeriodSeconds: 0, containers: [
		{name: web, image: IMAGE, ports: [{name: http, containerPort: 80}], livenessProbe: {httpGet: {port: http, path: "/healthz?all"}, periodSeconds: 1, failureThreshold: 3, initialDelaySeconds: 2},
			command: [perl, -MIO::Socket::INET, -e, '$l = IO::Socket::INET->new(LocalPort => 80, Listen => 9, ReuseAddr => 1);
				while ($c = $l->accept) { sysread $c, $_, 999 and print $c "HTTP/1.0 200 OK\r\n\r\n"; close $c }']},
		{name: redis, image: IMAGE, command: [redis-server], livenessProbe: {tcpSocket: {port: 6379}, periodSeconds: 1, failureThreshold: 3, initialDelaySeconds: 2},
			readinessProbe: {exec: {command: [redis-cli, ping]}, periodSeconds: 1}}]}`
	s.start(t, owned("Deployment", "web", 1, live, probed), 1)
	old := s.pod(t, "web")
	s.sh(t, "kubectl exec -c redis "+old.Name+" -- redis-cli set word kept")
	committed := fixture.Halt(t, s.Beta, migration.Target, rules.LetRun)
	moved := s.background(t, "kubectl drover migrate "+old.Name)
	letGo := committed()
	answers := regexp.MustCompile(`^drover-seat.sitter`)
	hosttest.Eventually(t, "it has sitters", func() bool { return len(s.Alpha.Processes(answers)) == 2 })
	s.sh(t, "sleep 7") // no event says that probes have passed; three failures would kill a container by then
	for _, p := range s.pods(t, "app=web") {
		runsOn(t, p, p.Spec.NodeName)
	}
	s.fails(t, "kubectl get events | grep Killing")
	if said := s.fails(t, "kubectl delete pod "+old.Name); !strings.Contains(said, "drover is moving this pod") {
		t.Error(said)
	}
	letGo()
	if said, err := moved(); err != nil {
		t.Fatal(said, err)
	}
	s.settled(t, 1)
	s.sh(t, "kubectl exec -c redis deployment/web -- redis-cli get word | grep kept")
	runsOn(t, s.pod(t, "web"), "beta")
	s.hasNothingLeft(t)
}

func (s *stage) unfitPods(t *testing.T) {
	with := func(more string) string { return "{" + more + ", " + redisPod[1:] }
	const claim = `---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: disk}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /disk}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: disk}, spec: {accessModes: [ReadWriteOnce], storageClassName: "", resources: {requests: {storage: 1Gi}}}}
`
	owner := s.sh(t, "kubectl get namespace default -o jsonpath={.metadata.uid}")
	foreign := strings.Replace(bare("foreign", "", redisPod), "labels:", "ownerReferences: [{apiVersion: v1, kind: Namespace, name: default, controller: true, uid: "+owner+"}], labels:", 1)
	s.sh(t, "kubectl label namespace default drover.dev/live=true")
	defer s.sh(t, "kubectl label namespace default drover.dev/live-")
	s.start(t, claim+foreign+bare("claim", "", with("volumes: [{name: disk, persistentVolumeClaim: {claimName: disk}}]"))+bare("pids", "", with("shareProcessNamespace: true"))+
		bare("bound", "", with("nodeSelector: {kubernetes.io/hostname: alpha}"))+bare("out", `drover.dev/live: "false"`, redisPod)+
		bare("blocks", "drover.dev/live: only", with("shareProcessNamespace: true")), 6)
	for script, want := range map[string]string{
		"doctor pids": "share a pid namespace", "migrate claim": "ReadWriteOnce", "migrate nobody": "has no pod nobody", "migrate out --to nowhere": "no node nowhere",
		"doctor 'a b'": "names no pod", "migrate": "--help", "migrate out --kubeconfig /nothing": "kubectl's configuration",
	} {
		if said := s.fails(t, "kubectl drover "+script); !strings.Contains(said, want) {
			t.Errorf("kubectl drover %s says: %s", script, said)
		}
	}
	s.sh(t, "kubectl cordon beta; kubectl drover doctor out --json | grep 'NO-GO.*beta is cordoned'; kubectl uncordon beta")
	drained := s.background(t, "kubectl drain alpha"+drainFlags)
	s.settled(t, 1)
	events := s.sh(t, "kubectl get events --field-selector reason=NotMoved")
	for _, want := range []string{
		"pod/foreign.*evicted as usual.*belongs to a Namespace", "pod/claim.*evicted as usual.*ReadWriteOnce", "pod/pids.*evicted as usual.*pid namespace",
		"pod/bound.*evicted as usual.*no other node can take it", "pod/blocks +it cannot move live",
	} {
		if !regexp.MustCompile(want).MatchString(events) || strings.Contains(events, "pod/out") {
			t.Errorf("no event says %q:\n%s", want, events)
		}
	}
	runsOn(t, s.pod(t, "blocks"), "alpha")
	s.sh(t, "kubectl label pod blocks --overwrite drover.dev/live=false")
	if said, err := drained(); err != nil || !strings.Contains(said, "may only move live") {
		t.Error(said, err)
	}
	s.hasNothingLeft(t)
}

// reservedName holds the moment after a move has been given up, in which the unused replacement is still there.
func (s *stage) reservedName(t *testing.T) {
	s.start(t, bare("stays", "", redisPod)+bare("unused", "", redisPod), 2)
	// The date keeps the controller from ending this move.
	s.sh(t, `kubectl annotate pod unused drover.dev/reserves=stays 'drover.dev/move={"name":"stays","since":"2999-01-01T00:00:00Z"}'
		kubectl label pod unused drover.dev/role=leaving`)
	defer s.sh(t, "kubectl patch pod unused -p '{\"metadata\": {\"labels\": {\"drover.dev/role\": null}, \"annotations\": null}}'")
	s.soon(t, "kubectl run stays --image none --dry-run=server 2>&1 | grep 'reserved this name'")
	s.sh(t, "kubectl drain alpha --pod-selector app=stays"+drainFlags)
}

func (s *stage) ownersWait(t *testing.T) {
	s.start(t, owned("Deployment", "cache", 1, live, redisPod)+owned("StatefulSet", "db", 1, live, redisPod), 2)
	for _, c := range []struct {
		app, change string
		left        int
	}{{"cache", "set env deployment/cache RELEASE=2", 2}, {"db", "scale statefulset/db --replicas 0", 1}, {"cache", "delete deployment/cache", 0}} {
		p := s.pod(t, c.app)
		held := fixture.Halt(t, s.other(p.Spec.NodeName), migration.Target, rules.LetRun)
		moved := s.background(t, "kubectl drover migrate "+p.Name)
		letGo := held()
		s.sh(t, "kubectl "+c.change)
		if c.left > 0 {
			s.soon(t, "kubectl get events --field-selector reason=FailedDelete | grep "+c.app)
		}
		letGo()
		_, _ = moved() // the pod may be deleted before it is seen again
		s.settled(t, c.left)
		if c.app == "cache" && c.left > 0 {
			s.sh(t, "kubectl exec deployment/cache -- sh -c '[ $RELEASE = 2 ]'")
		}
	}
	s.hasNothingLeft(t)
}

func (s *stage) removal(t *testing.T) {
	s.start(t, owned("Deployment", "cache", 1, live, redisPod)+owned("Deployment", "plain", 1, live, redisPod)+bare("blocks", "drover.dev/live: only", redisPod), 3)
	held := fixture.Halt(t, s.Beta, migration.Target, rules.LetRun)
	old := s.pod(t, "cache").Name
	moved := s.background(t, "kubectl exec "+old+" -- redis-cli set word kept; kubectl drover migrate "+old)
	letGo := held()

	t.Log("while drover-kube is down, only a pod that moves or asks for it is not evicted")
	on := s.controllersOff(t)
	s.sh(t, "kubectl drain alpha --pod-selector app=plain"+drainFlags)
	for _, app := range []string{"cache", "blocks"} {
		if said := s.fails(t, "kubectl drain alpha --pod-selector app="+app+drainFlags); !strings.Contains(said, "drover-kube does not answer") {
			t.Error(said)
		}
	}
	letGo()
	on()
	if said, err := moved(); err != nil {
		t.Fatal(said, err)
	}
	s.settled(t, 3)
	s.hasNothingLeft(t)

	s.sh(t, "drover-kube manifest --uninstall | kubectl delete --ignore-not-found --wait=false -f -")
	hosttest.Run(t, s.Beta.Host, "sh", "-ec", "systemctl disable --now drover-worker; rm /usr/local/bin/drover /usr/local/bin/drover-kube")
	s.sh(t, "kubectl exec deployment/cache -- redis-cli get word | grep kept")
	s.soon(t, "kubectl drain alpha"+drainFlags) // the API server keeps a deleted policy for a second
	if err := errors.Join(s.Beta.Kill(t.Context()), s.Beta.Boot(t.Context())); err != nil {
		t.Fatal(err)
	}
	s.soon(t, "kubectl exec deployment/cache -- redis-cli ping && kubectl get pods -l app=cache | grep -E '1/1 +Running +1 '")
}

// TestAStatefulSetsPodTakesTwoHopsAmongThreeNodes also has a volume that all nodes see.
func TestAStatefulSetsPodTakesTwoHopsAmongThreeNodes(t *testing.T) {
	t.Parallel()
	s := newStage(t, "", "gamma")
	shared := t.TempDir()
	for _, m := range s.Workers {
		if err := m.Share(shared, "/shared"); err != nil {
			t.Fatal(err)
		}
	}
	const claim = `---
{apiVersion: v1, kind: PersistentVolume, metadata: {name: all}, spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteMany], hostPath: {path: /shared}}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: all}, spec: {accessModes: [ReadWriteMany], storageClassName: "", resources: {requests: {storage: 1Gi}}}}
`
	const writes = `{terminationGracePeriodSeconds: 1, volumes: [{name: all, persistentVolumeClaim: {claimName: all}}], containers: [{name: writer, image: IMAGE,
		volumeMounts: [{name: all, mountPath: /data}], command: [perl, -e, 'open F, ">>/data/log"; for (;;) { syswrite F, ++$n . "\n"; select undef, undef, undef, 0.01 }']}]}`
	s.start(t, claim+owned("StatefulSet", "db", 1, live, writes), 1)
	s.sh(t, "kubectl drover migrate db-0 --to gamma")
	runsOn(t, s.pod(t, "db"), "gamma")
	s.sh(t, "kubectl drain gamma"+drainFlags)
	s.settled(t, 1)
	if hops := s.sh(t, "drover list moves | grep -c DONE"); hops != "4" || s.pod(t, "db").Name != "db-0" {
		t.Errorf("it has taken %s hops in two moves:\n%s", hops, s.sh(t, "drover list moves"))
	}
	log, err := os.ReadFile(shared + "/log")
	if err != nil {
		t.Fatal(err)
	}
	hasEveryNumber(t, strings.TrimSpace(string(log)))
	s.hasNothingLeft(t)
}
