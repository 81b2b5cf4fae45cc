package pods

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/validation"

	"drover/internal/model/workload"
)

// Replacement returns the pod that is to get the trees of one that is Leaving.
//
// It has the pod's labels, so that Services, network policies and the scheduler treat it alike. But it has neither an owner
// nor the label by which that selects it, and is not ready, until it runs.
func Replacement(p *core.Pod, m Move, nodes Nodes) *core.Pod {
	r := &core.Pod{APIVersion: "v1", Kind: "Pod", Spec: *p.Spec.DeepCopy()}
	r.Namespace, r.GenerateName, r.Labels, r.Annotations = p.Namespace, p.GenerateName, maps.Collect(maps.All(p.Labels)), maps.Collect(maps.All(p.Annotations))
	maps.DeleteFunc(r.Annotations, func(name, _ string) bool { return isAboutOnePod(name) })
	delete(r.Labels, LeavesLabel)
	delete(r.Labels, CopiedLabel)
	for name := range m.ownersLabels() {
		delete(r.Labels, name)
	}
	all := workload.Replacement{Placeholders: map[string]workload.Probes{}}
	for _, c := range Running(p) {
		all.Placeholders[c.Name] = probesOf(c)
	}
	r.Labels[RoleLabel], r.Annotations[workload.PodAnnotation] = string(Arriving), Text(all)
	suffix := fmt.Sprintf("%.3x", sha256.Sum256(fmt.Append(nil, p.UID, m.Attempt, m.Since.UnixNano())))[:5]
	r.Annotations[ArrivalNote] = Text(Arrival{Request: m.Request, Replaces: p.UID, ID: suffix, Avoids: len(nodes.Avoid) > 0 && !m.Anywhere})
	switch {
	case !m.KeepsName():
		r.Name = fmt.Sprintf("%.58s%s", p.GenerateName, suffix)
	case IsStopover(p) && !m.Back:
		r.Name = m.Name
	default:
		r.Name, r.Annotations[ReservesNote] = StopoverName(m.Name, suffix), m.Name
	}
	s := &r.Spec
	s.NodeName, s.RuntimeClassName, s.EphemeralContainers = "", new(RuntimeClass), nil
	if s.Hostname == "" && s.Subdomain == "" && len(validation.IsDNS1123Label(p.Name)) == 0 {
		s.Hostname = p.Name
	}
	if gate := (core.PodReadinessGate{ConditionType: Gate}); !slices.Contains(s.ReadinessGates, gate) {
		s.ReadinessGates = append(s.ReadinessGates, gate)
	}
	dropMergedKeys(s)
	if s.ActiveDeadlineSeconds != nil && p.Status.StartTime != nil {
		*s.ActiveDeadlineSeconds = max(1, *s.ActiveDeadlineSeconds-int64(m.Since.Sub(p.Status.StartTime.Time).Seconds()))
	}
	unplace(r)
	place(r, p, m, nodes)
	return r
}

// StopoverName returns the name that a pod or a claim has in between, in the attempt with an ID.
func StopoverName(name, id string) string { return derivedName(name, "-stopover-"+id) }

func derivedName(name, suffix string) string {
	return strings.TrimRight(fmt.Sprintf("%.230s", name), ".") + suffix
}

// isAboutOnePod reports whether an annotation says what a network or drover-kube has done with a certain pod.
func isAboutOnePod(name string) bool {
	return slices.Contains([]string{
		ReservesNote, MoveNote, OutcomeNote, FindingsNote, "cni.projectcalico.org/podIP", "cni.projectcalico.org/podIPs", "cni.projectcalico.org/containerID",
		"k8s.v1.cni.cncf.io/network-status", "k8s.ovn.org/pod-networks",
	}, name)
}

// dropMergedKeys removes label keys that the API server has put into their selectors. It would refuse both together.
func dropMergedKeys(s *core.PodSpec) {
	drop := func(selector *meta.LabelSelector, keys *[]string) {
		*keys = slices.DeleteFunc(*keys, func(key string) bool {
			return selector != nil && slices.ContainsFunc(selector.MatchExpressions, func(r meta.LabelSelectorRequirement) bool { return r.Key == key })
		})
	}
	terms := func(required []core.PodAffinityTerm, preferred []core.WeightedPodAffinityTerm) {
		each := func(t *core.PodAffinityTerm) {
			drop(t.LabelSelector, &t.MatchLabelKeys)
			drop(t.LabelSelector, &t.MismatchLabelKeys)
		}
		for i := range required {
			each(&required[i])
		}
		for i := range preferred {
			each(&preferred[i].PodAffinityTerm)
		}
	}
	for i, c := range s.TopologySpreadConstraints {
		drop(c.LabelSelector, &s.TopologySpreadConstraints[i].MatchLabelKeys)
	}
	if a := s.Affinity; a != nil && a.PodAffinity != nil {
		terms(a.PodAffinity.RequiredDuringSchedulingIgnoredDuringExecution, a.PodAffinity.PreferredDuringSchedulingIgnoredDuringExecution)
	}
	if a := s.Affinity; a != nil && a.PodAntiAffinity != nil {
		terms(a.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution, a.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution)
	}
}

// probesOf returns the kubelet's calls to a container, with its postStart hook.
func probesOf(c core.Container) (all workload.Probes) {
	port := func(p intstr.IntOrString) {
		for _, named := range c.Ports {
			if p.Type == intstr.String && named.Name == p.StrVal {
				p = intstr.FromInt32(named.ContainerPort)
			}
		}
		if n := uint16(p.IntVal); n != 0 && !slices.Contains(all.Ports, n) {
			all.Ports = append(all.Ports, n)
		}
	}
	handlers := []core.ProbeHandler{}
	for _, p := range []*core.Probe{c.StartupProbe, c.LivenessProbe, c.ReadinessProbe} {
		if p != nil {
			handlers = append(handlers, p.ProbeHandler)
		}
	}
	if c.Lifecycle != nil && c.Lifecycle.PostStart != nil {
		handlers = append(handlers, core.ProbeHandler{Exec: c.Lifecycle.PostStart.Exec, HTTPGet: c.Lifecycle.PostStart.HTTPGet})
	}
	for _, h := range handlers {
		switch {
		case h.Exec != nil:
			all.Commands = append(all.Commands, h.Exec.Command)
		case h.TCPSocket != nil:
			port(h.TCPSocket.Port)
		case h.GRPC != nil:
			port(intstr.FromInt32(h.GRPC.Port))
		case h.HTTPGet != nil:
			port(h.HTTPGet.Port)
			if u, err := url.Parse("/" + strings.TrimPrefix(h.HTTPGet.Path, "/")); err == nil {
				all.Paths = append(all.Paths, u.Path)
			}
		}
	}
	return all
}

// Names returns the names of the workloads that move into a replacement. They are unique to one attempt. p is the
// replacement or the pod that it replaces.
func Names(p *core.Pod, next string) (names []string) {
	for i, c := range Running(p) {
		names = append(names, strings.TrimRight(fmt.Sprintf("pod-%.13s-%d-%.40s", next, i, c.Name), "-"))
	}
	return names
}

// named matches a workload name from Names, and captures the name of its container.
var named = regexp.MustCompile(`(?:workload |service )?pod-[0-9a-f-]{13}-\d+-([a-z0-9-]+)`)

// Plain returns one of drover's messages with containers in place of their workloads. Its commands stay as they are.
func Plain(message string) string {
	text, command, has := strings.Cut(message, "; see drover ")
	if text = named.ReplaceAllString(text, "container $1"); has {
		return text + "; see drover " + command
	}
	return text
}

// Specs returns a workload for each container of a pod. next is nil if they are only examined. ns may be nil.
func Specs(p, next *core.Pod, ns *core.Namespace, copies []workload.PodCopy) (all []workload.Spec) {
	pod, uid := workload.Pod{Relay: Setting(ConnectionsLabel, p, ns) == "keep", Copies: copies}, p.UID
	if next != nil {
		pod.Next, uid = string(next.UID), next.UID
		for _, ip := range next.Status.PodIPs {
			if addr, err := netip.ParseAddr(ip.IP); err == nil {
				pod.NextIPs = append(pod.NextIPs, addr)
			}
		}
	}
	for _, v := range p.Spec.Volumes {
		copied := slices.ContainsFunc(copies, func(c workload.PodCopy) bool { return c.Volume == v.Name })
		if (v.PersistentVolumeClaim != nil || v.NFS != nil) && IsWritten(p, v.Name) && !copied {
			pod.Claims = append(pod.Claims, "volume "+v.Name)
		}
	}
	names := Names(p, string(uid))
	for i, c := range Running(p) {
		pod.First, pod.Probes = i == 0, probesOf(c)
		all = append(all, workload.Spec{
			Name: names[i], Kind: workload.Adopt, Find: workload.Find{Container: fmt.Sprintf("%s:%s.%s", workload.Kube, p.UID, c.Name)},
			FindVolumes: true, ResetConnections: true, Pod: new(pod),
		})
	}
	return all
}
