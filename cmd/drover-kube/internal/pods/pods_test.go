package pods

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/yaml"

	"drover/internal/model/workload"
)

// parse returns a running pod with more metadata, more in its spec, and more in its container.
func parse(t *testing.T, metadata, spec, container string) *core.Pod {
	t.Helper()
	var p core.Pod
	text := `{metadata: {name: db-0, uid: 11111111-1111-1111-1111-111111111111, ` + metadata + `}, spec: {nodeName: alpha, containers: [{name: main, ` + container + `}], ` +
		spec + `}, status: {containerStatuses: [{name: main, state: {running: {}}}]}}`
	if err := yaml.UnmarshalStrict([]byte("---\n"+text), &p); err != nil {
		t.Fatal(err)
	}
	return &p
}

const ofDeployment = `generateName: web-abc-, labels: {app: web, pod-template-hash: abc},
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web-abc, uid: x, controller: true}]`

const ofJob = `generateName: j-, labels: {batch.kubernetes.io/controller-uid: x}, finalizers: [batch.kubernetes.io/job-tracking],
  ownerReferences: [{apiVersion: batch/v1, kind: Job, name: j, uid: x, controller: true}]`

func TestWhatCannotMoveIsNamed(t *testing.T) {
	const subPath = "env: [{name: A, valueFrom: {fieldRef: {fieldPath: %s}}}, {name: B, value: $(A)}], volumeMounts: [{name: v, mountPath: /v, subPathExpr: logs/$(B)}]"
	const writes, reads = "volumeMounts: [{name: v, mountPath: /v}]", "volumeMounts: [{name: v, mountPath: /v, readOnly: true}]"
	for _, c := range []struct{ metadata, spec, container, want string }{
		{ofDeployment, "volumes: [{name: v, emptyDir: {}}]", writes, ""},
		{"", "volumes: [{name: v, persistentVolumeClaim: {claimName: all}}]", writes, ""},
		{"", "volumes: [{name: v, hostPath: {path: /etc}}], runtimeClassName: drover", reads, ""},
		{"ownerReferences: [{apiVersion: batch/v1, kind: Job, name: j, uid: x, controller: true}]", "", "", "a Job"},
		{"ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: r, uid: x, controller: true}]", "", "", ""},
		{ofJob, "", "", ""},
		{"labels: {drover.dev/owner: accepts}, ownerReferences: [{apiVersion: a.b/v1, kind: Cluster, name: r, uid: x, controller: true}]", "", "", ""},
		{"labels: {drover.dev/owner: accepts}, ownerReferences: [{apiVersion: apps/v1, kind: DaemonSet, name: r, uid: x, controller: true}]", "", "", "on this node"},
		{"ownerReferences: [{apiVersion: apps.kruise.io/v1, kind: StatefulSet, name: r, uid: x, controller: true}]", "", "", "a StatefulSet"},
		{"annotations: {cni.projectcalico.org/ipAddrs: x}", "", "", "one address"},
		{"", "volumes: [{name: v, hostPath: {path: /srv}}]", writes, "hostPath"},
		{"", "volumes: [{name: v, ephemeral: {}}]", writes, "one pod"},
		{"", "shareProcessNamespace: true", "", "pid namespace"},
		{"", "", fmt.Sprintf(subPath, "metadata.name"), "subPathExpr"},
		{"", "", fmt.Sprintf(subPath, "metadata.namespace"), ""},
		{"", "hostNetwork: true", "", "its node"},
		{"", "runtimeClassName: gvisor", "", "runtime class"},
		{"", "initContainers: [{name: mesh, securityContext: {capabilities: {add: [NET_ADMIN]}}}]", "", "NET_ADMIN"},
		{"", "initContainers: [{name: sidecar, restartPolicy: Always}]", "", "sidecar does not run"},
		{"", "", "volumeMounts: [{name: v, mountPath: /etc/hosts}]", "/etc/hosts"},
		{"", "", "livenessProbe: {failureThreshold: 1, periodSeconds: 10}", "failureThreshold"},
	} {
		got := Refusals(parse(t, c.metadata, c.spec, c.container), nil)
		if len(got) != min(len(c.want), 1) || !strings.Contains(Text(got), c.want) {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestNoOwnerSeesAReplacementBeforeItsHandover(t *testing.T) {
	p := parse(t, ofDeployment, "", "")
	m := NewMove(p, "", true, time.Now())
	r := Replacement(p, m, Nodes{})
	if len(r.OwnerReferences) > 0 || r.Labels[hashLabel] != "" || r.Labels["app"] != "web" || IsStopover(r) || !strings.HasPrefix(r.Name, "web-abc-") ||
		r.Spec.NodeName != "" || r.Spec.Hostname != p.Name || len(r.Spec.ReadinessGates) != 1 || p.Labels[RoleLabel] != "" {
		t.Errorf("it is %+v", r)
	}
	if patch := Text(Handover(m.Request, Marks(Arriving, nil))); !strings.Contains(patch, `"pod-template-hash":"abc"`) || !strings.Contains(patch, "ReplicaSet") {
		t.Errorf("its handover is %s", patch)
	}
	again := NewMove(p, "", true, m.Since.Add(time.Second))
	if m.Attempt++; Replacement(p, m, Nodes{}).Name == r.Name || Replacement(p, again, Nodes{}).Name == r.Name {
		t.Error("two attempts have one name")
	}
}

// nodes describes where a pod must be, and where it would rather be.
func nodes(p *core.Pod) (all []string) {
	a := p.Spec.Affinity.NodeAffinity
	if r := a.RequiredDuringSchedulingIgnoredDuringExecution; r != nil {
		for _, must := range slices.Concat(r.NodeSelectorTerms[0].MatchExpressions, r.NodeSelectorTerms[0].MatchFields) {
			all = append(all, string(must.Operator)+" "+must.Values[0])
		}
	}
	for _, t := range a.PreferredDuringSchedulingIgnoredDuringExecution {
		all = append(all, "rather "+string(t.Preference.MatchFields[0].Operator)+" "+t.Preference.MatchFields[0].Values[0])
	}
	if anti := p.Spec.Affinity.PodAntiAffinity; anti != nil {
		for _, t := range anti.RequiredDuringSchedulingIgnoredDuringExecution {
			all = append(all, "away from "+t.LabelSelector.MatchLabels[LeavesLabel])
		}
	}
	for range p.Spec.Tolerations {
		all = append(all, "despite taints")
	}
	return all
}

func TestAJobCountsOnlyItsLastPodWhichKeepsTheDeadline(t *testing.T) {
	p := parse(t, ofJob, "activeDeadlineSeconds: 100", "env: [{name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}]")
	m := NewMove(p, "", true, time.Now())
	p.Status.StartTime = new(meta.NewTime(m.Since.Add(-time.Minute)))
	if r := Replacement(p, m, Nodes{}); len(r.Labels) != 1 || len(r.Finalizers) > 0 || IsStopover(r) || *r.Spec.ActiveDeadlineSeconds != 40 {
		t.Errorf("its replacement is %+v", r)
	}
	if patches := Text(Leave(p)) + Text(Handover(m.Request, Marks(Arriving, nil))); strings.Count(patches, "job-tracking") != 2 || !m.HidesEnd(p) {
		t.Error(patches)
	}
	if got := StaleVariables(p); !slices.Equal(got, []string{"POD_IP"}) {
		t.Errorf("the doctor warns of %q", got)
	}
}

func TestEachHopHasThePodsOwnAffinityAndItsOwnNodes(t *testing.T) {
	p := parse(t, "", "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: zone, operator: In, values: [a]}]}]}}}", "")
	m := NewMove(p, "gamma", false, time.Now())
	var all []core.Node
	for _, name := range []string{"alpha", "beta", "gamma", "delta"} {
		all = append(all, core.Node{ObjectMeta: meta.ObjectMeta{Name: name, Labels: map[string]string{"zone": "a"}}})
	}
	next := func(p *core.Pod, m Move) *core.Pod {
		return Replacement(p, m, Survey(p, m, all, map[string]string{"delta": "is down"}))
	}
	first := next(p, m)
	first.Spec.NodeName, first.UID = "beta", "first"
	back, copies := m, m
	back.Back, copies.Back, copies.Copies = true, true, true
	returned := next(first, copies)
	returned.Spec.NodeName = "alpha"
	late := next(first, Move{Request: m.Request, Attempt: Attempts, Anywhere: true})
	all[0].Spec.Unschedulable, all[3].Labels = true, nil
	for _, c := range []struct {
		pod      *core.Pod
		stopover bool
		want     []string
	}{
		{first, true, []string{"In a", "NotIn delta", "rather NotIn gamma", "away from " + string(p.UID)}},
		{late, false, []string{"In a", "rather NotIn delta", "away from first"}},
		{next(p, NewMove(p, "", true, time.Now())), true, []string{"In a"}},
		{next(first, m), false, []string{"In a", "In gamma", "away from first"}},
		{next(first, back), true, []string{"In a"}},
		{returned, true, []string{"In a", "In alpha", "despite taints"}},
		{next(returned, m), false, []string{"In a", "In gamma"}},
	} {
		if got := nodes(c.pod); !slices.Equal(got, c.want) || IsStopover(c.pod) != c.stopover || (c.pod.Name == p.Name) == c.stopover {
			t.Errorf("%s has %q, not %q", c.pod.Name, got, c.want)
		}
	}
}

func TestTheLongestNamesMakeValidPodsAndWorkloads(t *testing.T) {
	p := parse(t, "", "", "")
	p.Name, p.Spec.Containers[0].Name = strings.Repeat("abcde.", 42)+"f", strings.Repeat("a-", 31)+"a"
	r := Replacement(p, NewMove(p, "", false, time.Now()), Nodes{})
	if r.UID = p.UID; len(validation.IsDNS1123Subdomain(r.Name)) > 0 || r.Spec.Hostname != "" {
		t.Errorf("its replacement is %q, with the host name %q", r.Name, r.Spec.Hostname)
	}
	for _, s := range append(Specs(p, r, nil, nil), Specs(p, nil, nil, nil)...) {
		if err := s.Validate(); err != nil {
			t.Error(err)
		}
	}
}

func TestAllCallsOfTheKubeletAreListed(t *testing.T) {
	p := parse(t, "", "", `ports: [{name: web, containerPort: 8080}], startupProbe: {grpc: {port: 9000}}, livenessProbe: {httpGet: {port: web, path: "health?full"}},
  readinessProbe: {exec: {command: [check, "--user=$(USER)"]}}, lifecycle: {postStart: {httpGet: {port: 8080, path: /warm}}}`)
	got := Specs(p, nil, nil, nil)[0].Pod.Probes
	want := workload.Probes{Ports: []uint16{9000, 8080}, Paths: []string{"/health", "/warm"}, Commands: [][]string{{"check", "--user=$(USER)"}}}
	if diff := cmp.Diff(want, got); diff != "" || !got.Has([]string{"check", "--user=me"}) || got.Has([]string{"check", "--drop"}) {
		t.Error(got, diff)
	}
}
