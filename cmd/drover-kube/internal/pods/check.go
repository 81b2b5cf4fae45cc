package pods

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// RuntimeClass is the Kubernetes runtime class of a replacement pod.
const RuntimeClass = "drover"

// Claims has a pod's PersistentVolumeClaims, by name.
type Claims map[string]*core.PersistentVolumeClaim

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

type reasons []string

func (no *reasons) add(applies bool, format string, args ...any) {
	if applies {
		*no = append(*no, fmt.Sprintf(format, args...))
	}
}

// Refusals returns what keeps a pod from moving live, as far as the API tells.
func Refusals(p *core.Pod, claims Claims) []string {
	var no reasons
	s := p.Spec
	if owner := meta.GetControllerOf(p); owner != nil {
		known := strings.HasPrefix(owner.APIVersion, "apps/") && (owner.Kind == "StatefulSet" || owner.Kind == "ReplicaSet" && p.Labels[hashLabel] != "")
		no.add(!known, "it belongs to a %s, which would not take another pod for it", owner.Kind)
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
		no.volume(p, v, claims)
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
}

func (no *reasons) volume(p *core.Pod, v core.Volume, claims Claims) {
	switch {
	case v.EmptyDir != nil:
		no.add(strings.HasPrefix(string(v.EmptyDir.Medium), string(core.StorageMediumHugePages)), "volume %s has huge pages", v.Name)
	case v.ConfigMap != nil, v.Secret != nil, v.Projected != nil, v.DownwardAPI != nil, v.NFS != nil:
	case v.HostPath != nil:
		no.add(isWritten(p, v.Name), "it may write the hostPath volume %s, which stays on its node", v.Name)
	case v.PersistentVolumeClaim != nil:
		name := v.PersistentVolumeClaim.ClaimName
		claim := cmp.Or(claims[name], &core.PersistentVolumeClaim{})
		many := slices.Contains(claim.Status.AccessModes, core.ReadWriteMany) || slices.Contains(claim.Status.AccessModes, core.ReadOnlyMany) && !isWritten(p, v.Name)
		no.add(!many, "claim %s is ReadWriteOnce, so the new node could not mount it while there is a way back", name)
	default:
		no.add(true, "volume %s is of a kind that belongs to one pod or one node", v.Name)
	}
}

// isWritten reports whether a container may write a volume.
func isWritten(p *core.Pod, volume string) bool {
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
