package kube

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/kubelab"
	"drover/testenv/release"
)

func TestPodsOutliveAnUpgradeOfCoordinatorsFirst(t *testing.T) {
	u := newUpgrade(t)
	u.install(t, u.lab.Control, u.Beta)
	u.move(t, "alpha")
	u.move(t, "beta")
	u.install(t, u.Alpha)
	u.finish(t)
}

func TestPodsOutliveAnUpgradeOfWorkersFirst(t *testing.T) {
	u := newUpgrade(t)
	u.install(t, u.Alpha)
	u.move(t, "alpha")
	u.move(t, "beta")
	u.install(t, u.Beta, u.lab.Control)
	u.finish(t)
}

// upgrade is a cluster of the last release with two pods, which count in memory and in an emptyDir. That release has moved
// both from alpha to beta, and relays their clients' connections. Only the pod roamer moves during the upgrade.
type upgrade struct {
	*stage
	clients map[string]redis // by app
	counted int
}

const storingPod = `{terminationGracePeriodSeconds: 1, volumes: [{name: data, emptyDir: {}}], containers: [{name: redis, image: IMAGE,
	command: [redis-server, --protected-mode, "no", --dir, /data, --appendonly, "yes"], volumeMounts: [{name: data, mountPath: /data}]}]}`

func newUpgrade(t *testing.T) *upgrade {
	t.Helper()
	last := release.Commits[len(release.Commits)-1]
	drover, err := release.Build(t.Context(), last, release.Drover)
	fixture.Check(t, err)
	controller, err := release.Build(t.Context(), last, "cmd/drover-kube")
	fixture.Check(t, err)
	o := kubelab.Options{Drover: drover, Controller: controller, Role: "operator", Nodes: []string{"alpha", "beta"}, Log: os.Stderr}
	c := fixture.New(t, o.Cluster())
	lab, err := kubelab.On(t.Context(), c.Cluster, o)
	fixture.Check(t, err)
	fixture.Check(t, lab.Install(t.Context(), ""))

	u := &upgrade{stage: &stage{c, lab}, clients: map[string]redis{}}
	u.start(t, owned("Deployment", "roamer", 1, kept, storingPod)+owned("StatefulSet", "settler", 1, kept, storingPod), 2)
	for _, app := range []string{"roamer", "settler"} {
		u.clients[app] = dialRedis(t, lab.Control, u.pod(t, app).Status.PodIP)
	}
	u.count(t, "the start")
	u.drain(t, "alpha")
	return u
}

// count fails the test unless each pod runs once, and goes on counting over its client's connection.
func (u *upgrade) count(t *testing.T, after string) {
	t.Helper()
	u.counted++
	for app, client := range u.clients {
		if got, err := client.ask("INCR n"); got != fmt.Sprint(":", u.counted) {
			u.tell(t)
			t.Fatalf("after %s, %s answers %q for %d: %v", after, app, got, u.counted, err)
		}
	}
	server := regexp.MustCompile(`^redis-server `)
	if n := len(u.Alpha.Processes(server)) + len(u.Beta.Processes(server)); n != len(u.clients) {
		t.Fatalf("after %s, %d servers run", after, n)
	}
	t.Log("the pods count after", after)
}

// install does on hosts what the present package does: it replaces both programs, and restarts drover's daemon.
func (u *upgrade) install(t *testing.T, on ...*cluster.Member) {
	t.Helper()
	for _, m := range on {
		hosttest.Install(t, built.Drover, fixture.Program, m.Host)
		hosttest.Install(t, "./cmd/drover-kube", "/usr/local/bin/drover-kube", m.Host)
		fixture.Check(t, m.Restart(t.Context()))
		u.AwaitWell(t, time.Now())
		u.count(t, "the upgrade of "+m.Name)
	}
}

func (u *upgrade) move(t *testing.T, to string) {
	t.Helper()
	u.sh(t, "kubectl drover migrate "+u.pod(t, "roamer").Name+" --to "+to)
	u.settled(t, len(u.clients))
	runsOn(t, u.pod(t, "roamer"), to)
	u.count(t, "a move to "+to)
}

func (u *upgrade) drain(t *testing.T, node string) {
	t.Helper()
	u.sh(t, "kubectl drain "+node+drainFlags)
	u.settled(t, len(u.clients))
	u.sh(t, "kubectl uncordon "+node)
	for app := range u.clients {
		runsOn(t, u.pod(t, app), u.other(node).Name)
	}
	u.count(t, "a drain of "+node)
}

// finish takes the steps of CHANGELOG.md. Then it moves the pods, and has their containers restart on their files.
func (u *upgrade) finish(t *testing.T) {
	t.Helper()
	u.sh(t, "drover-kube manifest --key kube.key | kubectl apply -f -")
	u.soon(t, "kubectl -n drover-system rollout status daemonset/drover-kube --timeout 10s")
	u.sh(t, "drover operator set kube --role pods --key kube.key.pub")
	u.count(t, "the new manifest")
	u.drain(t, "beta")
	for app, client := range u.clients {
		fmt.Fprint(client, "SHUTDOWN NOSAVE\r\n")
		pod := u.pod(t, app)
		u.soon(t, "kubectl get pod "+pod.Name+" -o jsonpath='{..restartCount}' | grep -x 1; kubectl exec "+pod.Name+" -- redis-cli ping | grep PONG")
		u.clients[app] = dialRedis(t, u.lab.Control, pod.Status.PodIP)
	}
	u.count(t, "a restart")
}
