package kube

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	core "k8s.io/api/core/v1"

	"drover/client"
	"drover/coordinator/api"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/kubelab"
	"drover/testenv/rootfs"
)

var newerContainerd = flag.Bool("newer-containerd", false, "use the containerd and runc of Debian's next release")

// stage is a cluster with drover-kube, whose workers can be halted.
type stage struct {
	*fixture.Cluster
	lab *kubelab.Lab
}

func newStage(t testing.TB, manifest string, more ...string) *stage {
	t.Helper()
	return newStageWith(t, manifest, kubelab.Options{Nodes: append([]string{"alpha", "beta"}, more...)})
}

func newStageWith(t testing.TB, manifest string, o kubelab.Options) *stage {
	t.Helper()
	drover, err := built.Program(t.Context(), built.Drover, "halts")
	fixture.Check(t, err)
	o.Drover, o.Log = drover, os.Stderr
	if *newerContainerd {
		o.With = []string{rootfs.NewerDocker}
	}
	c := fixture.New(t, o.Cluster())
	lab, err := kubelab.On(t.Context(), c.Cluster, o)
	fixture.Check(t, err)
	fixture.Check(t, lab.Install(t.Context(), manifest))
	return &stage{c, lab}
}

func (s *stage) sh(t testing.TB, script string) string {
	t.Helper()
	said, err := s.lab.Shell(t.Context(), script)
	if err != nil {
		s.tell(t)
		t.Fatal(err)
	}
	return said
}

// tell logs what has happened to the pods.
func (s *stage) tell(t testing.TB) {
	said, _ := s.lab.Shell(t.Context(), `kubectl get pods,pvc -o wide -L drover.dev/role,drover.dev/data; kubectl get events --sort-by lastTimestamp --field-selector reason!=MissingClusterDNS |
		grep -vE ' (Pulled|Created|Started|Scheduled) ' | tail -25; kubectl -n drover-system logs -l app=drover-kube --tail 50 | grep WARN | tail -5; drover list`)
	t.Log(said)
}

// fails returns what a script says that must fail.
func (s *stage) fails(t testing.TB, script string) string {
	t.Helper()
	said, err := s.lab.Shell(t.Context(), script)
	if err == nil {
		t.Fatalf("%s has succeeded: %s", script, said)
	}
	return said
}

func (s *stage) soon(t testing.TB, script string) {
	t.Helper()
	done := false
	defer func() {
		if !done {
			s.tell(t)
		}
	}()
	fixture.Until(t, script, func(ctx context.Context) error { _, err := s.lab.Shell(ctx, script); return err })
	done = true
}

// start creates objects whose pods then run on alpha, and removes them when the test ends.
func (s *stage) start(t testing.TB, objects string, pods int) {
	t.Helper()
	objects = strings.NewReplacer("IMAGE", kubelab.Image, "\t", "  ").Replace(objects)
	t.Cleanup(func() {
		ctx, cancel := fixture.Context(t)
		defer cancel()
		_, _ = s.lab.Shell(ctx, `kubectl uncordon -l kubernetes.io/os; kubectl label pods --all drover.dev/role-
			kubectl delete deployments,replicasets,statefulsets,jobs,pods,pdb,quota,pvc,pv --all --grace-period 1 --timeout 30s; kubectl delete services -l '!provider'; kubectl delete events --all`)
	})
	s.sh(t, "kubectl cordon -l kubernetes.io/hostname!=alpha; kubectl apply -f - <<'END'\n"+objects+"\nEND")
	s.settled(t, pods)
	for _, p := range s.pods(t, "app") {
		if p.Spec.NodeName != "alpha" {
			t.Fatalf("%s has started on %s", p.Name, p.Spec.NodeName)
		}
	}
	s.sh(t, "kubectl uncordon -l kubernetes.io/os")
}

func (s *stage) apply(t testing.TB, objects string) {
	t.Helper()
	fixture.Check(t, s.lab.Apply(t.Context(), strings.ReplaceAll(objects, "IMAGE", kubelab.Image)))
}

func (s *stage) pods(t testing.TB, selector string) []core.Pod {
	t.Helper()
	var list core.PodList
	if err := json.Unmarshal([]byte(s.sh(t, "kubectl get pods -o json -l '"+selector+"'")), &list); err != nil {
		t.Fatal(err)
	}
	return list.Items
}

// pod returns the only one of an app.
func (s *stage) pod(t testing.TB, app string) core.Pod {
	t.Helper()
	all := s.pods(t, "app="+app)
	if len(all) != 1 {
		s.tell(t)
		t.Fatalf("%s has %d pods", app, len(all))
	}
	return all[0]
}

// settled waits until there are that many pods, all ready and none part of a move.
func (s *stage) settled(t testing.TB, pods int) {
	t.Helper()
	const lines = `kubectl get pods -o jsonpath='{range .items[*]}{.status.conditions[?(@.type=="Ready")].status}{.metadata.labels.drover\.dev/role}{.metadata.deletionTimestamp},{end}'`
	s.soon(t, fmt.Sprintf(`[ "$(%s)" = '%s' ] || { sleep 1; false; }`, lines, strings.Repeat("True,", pods)))
}

// runsOn fails unless a pod is on a node, and none of its containers was started again.
func runsOn(t testing.TB, p core.Pod, node string) {
	t.Helper()
	for _, c := range append(p.Status.InitContainerStatuses, p.Status.ContainerStatuses...) {
		if c.RestartCount != 0 || p.Spec.NodeName != node {
			t.Errorf("%s is on %s, and its container %s has %d restarts", p.Name, p.Spec.NodeName, c.Name, c.RestartCount)
		}
	}
}

// hasNothingLeft waits until nothing of drover's is left of any move.
func (s *stage) hasNothingLeft(t testing.TB) {
	t.Helper()
	fixture.Await(t, s.Cluster, "no container is a workload", (*client.Client).Workloads, func(all []api.Workload) bool { return len(all) == 0 })
	const look = `pgrep -af '^drover-seat|^criu|^[^ ]*drover keeper' || true; nft list tables | grep drover || true
		ls -d /var/lib/containerd/drover-* /var/lib/kubelet/pods/*/etc-hosts/ /run/drover/stand-in-* 2>/dev/null || true`
	for _, m := range s.Workers {
		fixture.Until(t, m.Name+" has nothing left", func(context.Context) error {
			if left := fixture.Sh(t, m.Host, look); left != "" {
				return errors.New(left)
			}
			return nil
		})
	}
}

const drainFlags = " --ignore-daemonsets --delete-emptydir-data --force --timeout 5m"

// redis is a connection to one.
type redis struct {
	net.Conn
	in *bufio.Reader
}

func dialRedis(t testing.TB, from *cluster.Member, ip string) redis {
	t.Helper()
	conn := fixture.Dial(t, from.Host, ip+":6379")
	return redis{conn, bufio.NewReader(conn)}
}

func (r redis) ask(command string) (string, error) {
	if err := r.SetDeadline(time.Now().Add(hosttest.Patience)); err != nil {
		return "", err
	}
	if _, err := fmt.Fprintf(r, "%s\r\n", command); err != nil {
		return "", err
	}
	line, err := r.in.ReadString('\n')
	return strings.TrimSpace(line), err
}

// counts has a client count without rest until stop is called, which fails the test if a number was wrong.
func (r redis) counts(t testing.TB, key string) (stop func()) {
	end, ended := make(chan struct{}), make(chan error, 1)
	go func() {
		for n, last := 1, false; ; n++ {
			if got, err := r.ask("INCR " + key); got != fmt.Sprint(":", n) {
				ended <- fmt.Errorf("the client of %s has got %q for %d (%v)", key, got, n, err) //nolint:errorlint // err may be nil
				return
			} else if last {
				ended <- nil
				return
			}
			select {
			case <-end:
				last = true
			case <-time.After(5 * time.Millisecond):
			}
		}
	}()
	return func() {
		t.Helper()
		close(end)
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}
}

// redisPod is the spec of a pod with one.
const redisPod = `{terminationGracePeriodSeconds: 1, containers: [{name: redis, image: IMAGE, command: [redis-server, --protected-mode, "no", --save, "", --enable-debug-command, "yes"]}]}`

// owned returns a Deployment or a StatefulSet whose pods have the label app and more.
func owned(kind, app string, replicas int, labels, spec string) string {
	return fmt.Sprintf(`---
{apiVersion: apps/v1, kind: %s, metadata: {name: %s}, spec: {replicas: %d, selector: {matchLabels: {app: %[2]s}},
 template: {metadata: {labels: {app: %[2]s, %[4]s}}, spec: %[5]s}}}
`, kind, app, replicas, labels, spec)
}

func bare(app, labels, spec string) string {
	return fmt.Sprintf("---\n{apiVersion: v1, kind: Pod, metadata: {name: %s, labels: {app: %[1]s, %s}}, spec: %s}\n", app, labels, spec)
}

func service(app, ip string, port int) string {
	return fmt.Sprintf("---\n{apiVersion: v1, kind: Service, metadata: {name: %s}, spec: {clusterIP: %s, selector: {app: %[1]s}, ports: [{port: %[3]d}]}}\n", app, ip, port)
}

const live, kept = `drover.dev/live: "true"`, `drover.dev/live: "true", drover.dev/connections: keep`

// other returns the one of alpha and beta that has not that name.
func (s *stage) other(node string) *cluster.Member {
	if node == s.Alpha.Name {
		return s.Beta
	}
	return s.Alpha
}
