package workload

import (
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"drover/internal/errs"
)

const (
	// Kube is the manager of a pod's containers. Their names have the form UID.NAME, with the pod's UID.
	Kube = "kube"
	// PodAnnotation is the annotation that holds a Replacement as JSON. It is set on a pod whose containers are to
	// receive the processes of another pod.
	PodAnnotation = "drover.dev/seats"
	// PodRuntime is the script by which containerd runs the containers of a pod that has PodAnnotation. A host without
	// the script cannot receive pods.
	PodRuntime = "/usr/local/libexec/drover/pod-runc"
)

// Pod describes a container's pod, as the Kubernetes API reports it. Such a container is a workload only for the
// duration of one move.
type Pod struct {
	// Next is the UID of the replacement pod on the target, and NextIPs are the replacement's addresses. Both are empty
	// if the pod is only examined, not moved.
	Next    string       `json:"next,omitempty"`
	NextIPs []netip.Addr `json:"next_ips,omitempty"`
	// First is set for the one container that takes the pod's own directories along.
	First bool `json:"first,omitempty"`
	// Claims name the pod's writable volumes that every node sees.
	Claims []string `json:"claims,omitempty"`
	// Copies are the pod's volumes that only one node can mount. The first container copies them.
	Copies []PodCopy `json:"copies,omitempty"`
	// Relay makes the source pass its TCP connections on to the replacement. Otherwise they are reset.
	Relay  bool   `json:"relay,omitempty"`
	Probes Probes `json:"probes,omitzero"`
}

// PodCopy is a volume whose files are copied into an empty volume of the replacement pod.
type PodCopy struct {
	Volume string `json:"volume"` // its name in the pod
	// From and To are the PersistentVolumes on the source and on the target: their names, or for the type hostPath their
	// absolute paths. To is empty if the pod is only examined.
	From string `json:"from"`
	To   string `json:"to,omitempty"`
}

// isPersistentVolume reports whether v has the form of PodCopy.From.
func isPersistentVolume(v string) bool {
	if filepath.IsAbs(v) {
		return filepath.Clean(v) != "/"
	}
	return v != "." && filepath.IsLocal(v) && !strings.Contains(v, "/")
}

// Probes are the kubelet's calls to a container, which drover answers while the container cannot.
type Probes struct {
	Ports    []uint16   `json:"ports,omitempty"`
	Paths    []string   `json:"paths,omitempty"` // of HTTP requests, without a query
	Commands [][]string `json:"commands,omitempty"`
}

// Has reports whether a command line is one of the Commands. The kubelet has replaced $(VARIABLE) in it.
func (p Probes) Has(args []string) bool {
	return slices.ContainsFunc(p.Commands, func(command []string) bool {
		return slices.EqualFunc(command, args, func(want, got string) bool {
			start, _, varies := strings.Cut(want, "$")
			return want == got || varies && strings.HasPrefix(got, start)
		})
	})
}

// Replacement tells a node what to do with the containers of a pod that replaces another.
type Replacement struct {
	// Placeholders are the containers that get a tree, by name. The others are init containers, which end at once.
	Placeholders map[string]Probes `json:"seats"`
}

var podContainer = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[0-9a-f-]{32,36}\.[a-z0-9][a-z0-9-]{0,62}$`) })

// SplitPodContainer splits a name of the form UID.NAME into the pod's UID and the container's name. It returns empty
// strings for any other name.
func SplitPodContainer(name string) (uid, container string) {
	if podContainer().MatchString(name) {
		uid, container, _ = strings.Cut(name, ".")
	}
	return uid, container
}

// PodContainer returns the UID of the pod that a workload was adopted from, and its container's name there.
func (s Spec) PodContainer() (uid, container string) {
	if manager, name := s.Container(); manager == Kube {
		return SplitPodContainer(name)
	}
	return "", ""
}

// Relays reports whether the source of a move forwards all of the workload's TCP connections to the replacement pod.
func (s Spec) Relays() bool { return s.Pod != nil && s.Pod.Relay }

func (s Spec) checkPod() error {
	manager, _ := s.Container()
	uid, container := s.PodContainer()
	switch {
	case manager != Kube && s.Pod == nil:
		return nil
	case uid == "" || s.Pod == nil || s.Address != "" || s.Network != "" || len(s.Volumes) > 0:
		return errs.New(errs.Invalid, "service %s: only drover-kube adopts the containers of a pod", s.Name).WithNext("kubectl drover migrate POD")
	case s.Pod.Next != "" && !podContainer().MatchString(s.Pod.Next+"."+container):
		return errs.New(errs.Invalid, "service %s: %q is no UID of a pod", s.Name, s.Pod.Next)
	}
	for _, c := range s.Pod.Copies {
		if c.Volume == "" || !isPersistentVolume(c.From) || c.To+s.Pod.Next != "" && !isPersistentVolume(c.To) {
			return errs.New(errs.Invalid, "service %s: volume %q cannot be copied from %q to %q", s.Name, c.Volume, c.From, c.To)
		}
	}
	return nil
}
