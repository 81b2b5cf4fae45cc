package vm_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/kubelab"
	"drover/testenv/rootfs"
	"drover/testenv/vm"
)

// TestPodsKeepTheirClassesAndLimits has two nodes and drover in one machine, and the control plane outside it.
func TestPodsKeepTheirClassesAndLimits(t *testing.T) {
	if os.Getenv(insideEnv) == "" {
		runTests(t, machineForNodes(t), thisPackage, "^"+t.Name()+"$", insideEnv, "-test.timeout", "25m")
		return
	}
	movePods(t, newNodes(t))
}

const outsideConfig = "/root/kubeconfig"

// machineForNodes starts a control plane, and a machine on its network that has all programs of nodes.
func machineForNodes(t *testing.T) *vm.Machine {
	bed := hosttest.Bed(t)
	tap, err := bed.Tap()
	fixture.Check(t, err)
	defer tap.Close()
	m := started(t, func() (*vm.Machine, error) {
		return vm.Start(t.Context(), os.Stderr, vm.Options{Kernel: vm.Debian13, Megabytes: 4096, With: []string{rootfs.Kube, "apparmor"}, Tap: tap})
	})
	installPrograms(t, m, []string{built.Drover, "./cmd/drover-kube"})
	dir, err := rootfs.Kubernetes(t.Context(), os.Stderr)
	fixture.Check(t, err)
	testbed, err := m.Run(t.Context(), "printenv", rootfs.TestbedEnv)
	fixture.Check(t, err)
	for _, name := range []string{"kubelet", "kube-proxy", "kubectl"} {
		install(t, m, filepath.Join(dir, name), filepath.Join(strings.TrimSpace(testbed), filepath.Base(dir), name))
	}
	config, err := kubelab.ControlPlane(t.Context(), os.Stderr, hosttest.Host(t, bed, "control"), "alpha=10.77.0.12", "beta=10.77.0.13")
	fixture.Check(t, err)
	_, err = m.Run(t.Context(), "sh", "-c", `echo "$0" >`+outsideConfig, string(config))
	fixture.Check(t, err)
	return m
}

// newNodes starts the nodes in the machine, and installs drover-kube.
func newNodes(t *testing.T) *kubelab.Lab {
	config, err := os.ReadFile(outsideConfig)
	fixture.Check(t, err)
	fixture.Check(t, exec.CommandContext(t.Context(), "/usr/lib/modules/modprobe", "-a", "virtio_net", "br_netfilter").Run())
	bed := hosttest.Bed(t)
	fixture.Check(t, bed.Uplink("eth0"))
	o := kubelab.Options{Nodes: []string{"alpha", "beta"}, With: []string{"apparmor"}, Outside: config, Log: os.Stderr, Progress: func(step string) { t.Log(step) }}
	c := fixture.NewIn(t, bed, o.Cluster())
	for _, m := range c.Workers {
		showAppArmor(t, m)
	}
	l, err := kubelab.On(t.Context(), c.Cluster, o)
	fixture.Check(t, err)
	fixture.Check(t, l.Install(t.Context(), ""))
	return l
}

// limitedPod is the only pod of a Deployment.
type limitedPod struct {
	name, resources string
	mebibytes       int    // that its program fills
	slice           string // of its QoS class, up to the pod's UID
	limits          string // its memory.max, cpu.max and oom_score_adj
}

var limitedPods = []limitedPod{
	{"guaranteed", "limits: {memory: 128Mi, cpu: 200m}", 116, "kubepods-pod", "134217728 20000 100000 -997"},
	{"burstable", "requests: {memory: 2Mi, cpu: 50m}, limits: {memory: 16Mi, cpu: 500m}", 10, "kubepods-burstable.slice/kubepods-burstable-pod", "16777216 50000 100000 999"},
	{"besteffort", "", 4, "kubepods-besteffort.slice/kubepods-besteffort-pod", "max max 100000 1000"},
}

// filler fills memory. At SIGUSR1 it writes a number that it has drawn, and how many MiB are intact. At SIGUSR2 it grows by 32 MiB.
const filler = `$id = int rand 1e9; $block = "x" x 65536; sub fill { push @all, "$block$_" for 1 .. 16 * shift } fill $ARGV[0];
	$SIG{USR1} = sub { open F, ">/tmp/new"; print F "$id ", grep($all[$_ - 1] eq "$block$_", 1 .. @all) / 16; close F; rename "/tmp/new", "/tmp/said" };
	$SIG{USR2} = sub { fill 32 }; $0 = $ARGV[1]; sleep while 1`

func (p limitedPod) manifest() string {
	return fmt.Sprintf(`---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: %s}, spec: {selector: {matchLabels: {app: %[1]s}}, template: {metadata: {labels: {app: %[1]s}},
 spec: {containers: [{name: %[1]s, image: %s, resources: {%s}, command: [perl, -e, %q, "%d", %[1]s]}]}}}}
`, p.name, kubelab.Image, p.resources, filler, p.mebibytes)
}

// inGroup begins a script that has the program's $pid, and runs in its cgroup's directory.
func (p limitedPod) inGroup() string {
	return "pid=$(pgrep -x " + p.name + "); cd /sys/fs/cgroup$(cut -d: -f3 /proc/$pid/cgroup); "
}

// check fails unless the program runs on a node as the kubelet has set its pod up. It returns the pod's name, and more that
// a move must keep.
func (p limitedPod) check(t *testing.T, l *kubelab.Lab, node *cluster.Member) (name, state string) {
	t.Helper()
	said, err := l.Shell(t.Context(), "kubectl get pods -l app="+p.name+" --field-selector spec.nodeName="+node.Name+
		` -o jsonpath='{range .items[*]}{.metadata.name} {.metadata.uid} {.status.containerStatuses[0].containerID} {.status.containerStatuses[0].restartCount}{end}'`)
	fixture.Check(t, err)
	var uid, container string
	if _, err := fmt.Sscanf(said, "%s %s containerd://%s 0", &name, &uid, &container); err != nil {
		t.Fatalf("%s has no pod of %s without restarts: %q", node.Name, p.name, said)
	}
	expect(t, node, p.inGroup()+"pwd; wc -l <cgroup.procs; cat memory.max cpu.max /proc/$pid/oom_score_adj /proc/$pid/attr/current; grep -w oom_kill ../memory.events",
		fmt.Sprintf("/sys/fs/cgroup/kubepods.slice/%s%s.slice/cri-containerd-%s.scope 1 %s cri-containerd.apparmor.d (enforce) oom_kill 0",
			p.slice, strings.ReplaceAll(uid, "-", "_"), container, p.limits))
	expect(t, node, p.inGroup()+fmt.Sprintf("echo $(($(cat memory.current) >= %d << 20))", p.mebibytes), "1")
	return name, hosttest.Run(t, node.Host, "timeout", "3m", "sh", "-ec", p.inGroup()+`cat cpu.weight memory.oom.group memory.swap.max ../memory.max ../cpu.max ../cpu.weight
		cd /proc/$pid/root; cat sys/fs/cgroup/memory.max; kill -USR1 $pid; until [ -e tmp/said ]; do sleep 0.2; done; cat tmp/said; rm tmp/said`)
}

func movePods(t *testing.T, l *kubelab.Lab) {
	sh := func(t *testing.T, script string) string {
		t.Helper()
		said, err := l.Shell(t.Context(), script)
		fixture.Check(t, err)
		return said
	}
	alpha, beta := l.Workers[0], l.Workers[1]
	var objects strings.Builder
	for _, p := range limitedPods {
		objects.WriteString(p.manifest())
	}
	sh(t, "kubectl cordon beta")
	fixture.Check(t, l.Apply(t.Context(), objects.String()))
	sh(t, "kubectl wait --for condition=Available deployments --all --timeout 3m; kubectl uncordon beta")
	for _, p := range limitedPods {
		t.Run(p.name, func(t *testing.T) {
			hosttest.Run(t, alpha.Host, "timeout", "3m", "sh", "-c", "until pgrep -x $0; do sleep 1; done", p.name)
			name, before := p.check(t, l, alpha)
			t.Log(sh(t, "kubectl drover migrate "+name))
			if _, after := p.check(t, l, beta); after != before {
				t.Errorf("it had\n%s\nand has\n%s", before, after)
			}
		})
	}
	if t.Failed() {
		return
	}
	p := limitedPods[0]
	name, _ := p.check(t, l, beta)
	if said := sh(t, "kubectl drover doctor "+name); strings.Contains(said, "kubepods") {
		t.Errorf("the doctor warns of limits that the kubelet sets:\n%s", said)
	}
	t.Log("a moved pod that outgrows its limit is killed, and Kubernetes knows why")
	hosttest.Run(t, beta.Host, "sh", "-ec", p.inGroup()+"kill -USR2 $pid")
	sh(t, "kubectl wait pod "+name+" --timeout 2m --for jsonpath='{.status.containerStatuses[0].lastState.terminated.reason}'=OOMKilled")
}
