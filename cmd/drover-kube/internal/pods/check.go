package pods

import (
	"fmt"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"
)

// RuntimeClass is the Kubernetes runtime class of a replacement pod.
const RuntimeClass = "drover"

// Running returns the containers of a pod that keep running, its sidecars first.
func Running(p *core.Pod) []core.Container {
	return append(slices.DeleteFunc(slices.Clone(p.Spec.InitContainers), func(c core.Container) bool {
		return c.RestartPolicy == nil || *c.RestartPolicy != core.ContainerRestartPolicyAlways
	}), p.Spec.Containers...)
}

// Status returns the status of the named container, or the zero value.
func Status(p *core.Pod, name string) core.ContainerStatus {
	for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if s.Name == name {
			return s
		}
	}
	return core.ContainerStatus{}
}

// NotRunning returns the name of a container that should run and does not, or "".
func NotRunning(p *core.Pod) string {
	for _, c := range Running(p) {
		if Status(p, c.Name).State.Running == nil {
			return c.Name
		}
	}
	return ""
}

// The reasons for which a pod does not move, as the metrics count them.
const (
	ByOwner        = "owner"
	ByVolume       = "volume"
	ByPod          = "pod"
	ByStart        = "starting"
	ByNoNode       = "no-node"
	ByReplacement  = "replacement"
	ByDrover       = "refused"
	ByRollback     = "rolled-back"
	ByCoordinators = "coordinators"
	ByEnd          = "ended"
)

// Reasons lists the reasons.
var Reasons = []string{ByOwner, ByVolume, ByPod, ByStart, ByNoNode, ByReplacement, ByDrover, ByRollback, ByCoordinators, ByEnd}

// Refusal is something that keeps a pod from moving live. Reason is one of Reasons.
type Refusal struct{ Reason, Why string }

type reasons []Refusal

func (no *reasons) add(applies bool, format string, args ...any) {
	if applies {
		*no = append(*no, Refusal{ByPod, fmt.Sprintf(format, args...)})
	}
}

// Refusals returns what keeps a pod from moving live, as far as the pod tells. ns may be nil.
func Refusals(p *core.Pod, ns *core.Namespace) []Refusal {
	var no reasons
	s := p.Spec
	if why := ownerRefuses(p, ns); why != "" {
		no = append(no, Refusal{ByOwner, why})
	}
	no.add(isSet(s.ShareProcessNamespace), "its containers share a pid namespace")
	no.add(s.HostNetwork || s.HostPID || s.HostIPC, "it is in a namespace of its node")
	no.add(s.HostUsers != nil && !*s.HostUsers, "it has a user namespace")
	no.add(s.RuntimeClassName != nil && *s.RuntimeClassName != RuntimeClass, "it has a runtime class")
	no.add(len(s.ResourceClaims) > 0, "it has claimed a device")
	for _, note := range fixedAddresses {
		no.add(p.Annotations[note] != "", "it has the annotation %s, and two pods cannot have one address", note)
	}
	for _, c := range slices.Concat(s.InitContainers, s.Containers) {
		no.container(c)
	}
	for _, c := range Running(p) {
		no.running(c)
	}
	for _, v := range s.Volumes {
		if why := volumeRefuses(p, v); why != "" {
			no = append(no, Refusal{ByVolume, why})
		}
	}
	for _, c := range p.Status.EphemeralContainerStatuses {
		no.add(c.State.Running != nil, "its debugging container %s runs", c.Name)
	}
	no.add(NotRunning(p) != "", "container %s does not run", NotRunning(p))
	return no
}

// fixedAddresses are annotations by which a pod asks its network for a certain address.
var fixedAddresses = []string{"cni.projectcalico.org/ipAddrs", "cni.projectcalico.org/ipAddrsNoIpam", "ovn.kubernetes.io/ip_address", "k8s.v1.cni.cncf.io/networks"}

func isSet(b *bool) bool { return b != nil && *b }

func (no *reasons) container(c core.Container) {
	if sc := c.SecurityContext; sc != nil {
		admin := sc.Capabilities != nil && slices.ContainsFunc(sc.Capabilities.Add, func(name core.Capability) bool {
			return name == "ALL" || strings.HasSuffix(string(name), "NET_ADMIN")
		})
		no.add(isSet(sc.Privileged) || admin, "container %s may have changed the pod's network: it is privileged or has NET_ADMIN", c.Name)
	}
	for _, m := range c.VolumeMounts {
		no.add(m.MountPath == "/etc/hosts", "container %s mounts its own /etc/hosts", c.Name)
	}
}

// leastMargin is how many seconds of failed liveness probes a container must survive. They are answered after that.
const leastMargin = 2

func (no *reasons) running(c core.Container) {
	no.add(c.TTY, "container %s has a terminal", c.Name)
	no.add(len(c.VolumeDevices) > 0, "container %s has a block device", c.Name)
	if l := c.LivenessProbe; l != nil {
		no.add((l.FailureThreshold-1)*l.PeriodSeconds < leastMargin,
			"the liveness probe of container %s would kill it in its pause: raise its failureThreshold", c.Name)
	}
	for _, m := range c.VolumeMounts {
		no.add(changesInMove(m.SubPathExpr, c.Env), "the subPathExpr of %s in container %s would name another directory in its replacement", m.MountPath, c.Name)
	}
}

// changesInMove reports whether a text with references to variables has another value in a pod's replacement.
func changesInMove(text string, env []core.EnvVar) bool {
	var changing []string
	changes := func(text string) bool {
		return slices.ContainsFunc(changing, func(name string) bool { return strings.Contains(text, "$("+name+")") })
	}
	for _, e := range env {
		field := ""
		if e.ValueFrom != nil && e.ValueFrom.FieldRef != nil {
			field = e.ValueFrom.FieldRef.FieldPath
		}
		if changes(e.Value) || strings.HasPrefix(field, "status.") || slices.Contains([]string{"metadata.name", "metadata.uid", "spec.nodeName"}, field) {
			changing = append(changing, e.Name)
		}
	}
	return changes(text)
}

// volumeRefuses returns why a volume cannot go along, or "". Package claims checks the claims.
func volumeRefuses(p *core.Pod, v core.Volume) string {
	switch {
	case v.EmptyDir != nil && strings.HasPrefix(string(v.EmptyDir.Medium), string(core.StorageMediumHugePages)):
		return "volume " + v.Name + " has huge pages"
	case v.HostPath != nil && IsWritten(p, v.Name):
		return "it may write the hostPath volume " + v.Name + ", which stays on its node"
	case v.EmptyDir != nil, v.HostPath != nil, v.PersistentVolumeClaim != nil, v.NFS != nil,
		v.ConfigMap != nil, v.Secret != nil, v.Projected != nil, v.DownwardAPI != nil:
		return ""
	}
	return "volume " + v.Name + " is of a kind that belongs to one pod or one node"
}

// StaleVariables returns the variables that have the pod's IP, or its node's. A moved program keeps their values.
func StaleVariables(p *core.Pod) (names []string) {
	for _, c := range Running(p) {
		for _, e := range c.Env {
			if from := e.ValueFrom; from != nil && from.FieldRef != nil && strings.HasPrefix(from.FieldRef.FieldPath, "status.") {
				names = append(names, e.Name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// IsWritten reports whether a container may write a volume.
func IsWritten(p *core.Pod, volume string) bool {
	return slices.ContainsFunc(slices.Concat(p.Spec.InitContainers, p.Spec.Containers), func(c core.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m core.VolumeMount) bool { return m.Name == volume && !m.ReadOnly })
	})
}

// Differs returns why a replacement that runs cannot get a pod's trees, or "".
func Differs(p, next *core.Pod) string {
	was, is := Running(p), Running(next)
	if !slices.EqualFunc(was, is, func(a, b core.Container) bool { return a.Name == b.Name }) {
		return "an admission webhook has given the replacement other containers"
	}
	for _, c := range was {
		if digestOf(Status(p, c.Name).ImageID) != digestOf(Status(next, c.Name).ImageID) {
			return fmt.Sprintf("%s has another image by the name %s: name it by its digest", next.Spec.NodeName, c.Image)
		}
	}
	return ""
}

func digestOf(imageID string) string { return imageID[strings.LastIndex(imageID, ":")+1:] }
