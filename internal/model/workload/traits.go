package workload

// Traits are what a workload's driver does and allows. They follow from the spec and are not stored. What holds for all
// containers and for nothing else has no trait: see Spec.IsContainer.
type Traits struct {
	// Sandboxed says that drover starts the process tree, and makes its root, mounts and namespaces on every host.
	// Otherwise the tree was adopted, and sees the files of its host or of its container manager.
	Sandboxed bool
	// OwnOutput says that drover keeps the tree's stdout and stderr in files, which move with the tree.
	OwnOutput bool
	// OwnTmpfs says that the tree's tmpfs mounts are not the host's, so their files move with the tree.
	OwnTmpfs bool
	// OwnSharedMemory says that whoever starts the tree provides its /dev/shm and its IPC namespace, so drover does not
	// search the host's for objects of the tree.
	OwnSharedMemory bool
	// OwnRoot says that the tree's root directory is not the host's, so the tree does not read the host's /etc.
	OwnRoot bool
	// SetDirectory is a made-up path that stands for the directories which the manager gives to all members of the
	// workload's set, such as a pod's emptyDir volumes. It is empty if there are none.
	SetDirectory string

	// GivenNetwork says that the manager sets up all of the tree's network namespace, differently on each host.
	GivenNetwork bool
	// SetNetwork says that all members of the workload's set share one network namespace.
	SetNetwork bool

	// MayBeService says that the tree was adopted from among the host's own processes, so a service manager may own it.
	MayBeService bool
	// Restarts says that something other than drover may start the program again, and that the tree's processes may
	// survive its root. Supervised says that the user has named the unit or container that does so.
	Restarts, Supervised bool
	// StaysStopped says that a move or a checkpoint can leave the tree stopped.
	StaysStopped bool
	// Transient says that the workload exists only for one move, and is removed afterwards.
	Transient bool
	// DurableAtVerdict says that the workload's volumes are on the target's disks before a move's verdict, and that its
	// manager may start it on them as soon as its tree has ended.
	DurableAtVerdict bool
	// Apart says that the tree is a drill's copy of an adopted tree. It has a network and mounts of its own, and no manager.
	Apart bool
}

// Nowhere is the Spec.Link of a drill's copy, whose packets reach nobody. No real link can have this name.
const Nowhere = "/nowhere"

// Traits returns the traits of the workload.
func (s Spec) Traits() Traits {
	t := s.driverTraits()
	t.OwnRoot, t.Transient = s.IsContainer() || s.Rootfs != "", s.Pod != nil
	if s.Pod != nil && len(s.Pod.Copies) > 0 {
		t.DurableAtVerdict = true
	}
	if uid, _ := s.PodContainer(); uid != "" {
		t.SetDirectory = "/pod/" + uid
	}
	return t
}

// driverTraits returns the traits that depend on which driver runs the workload.
func (s Spec) driverTraits() Traits {
	switch {
	case s.Kind == Run:
		return Traits{Sandboxed: true, OwnOutput: true, OwnTmpfs: true, OwnSharedMemory: true, StaysStopped: true}
	case s.Link == Nowhere:
		return Traits{Apart: true}
	case s.IsContainer():
		manager, _ := s.Container()
		return Traits{
			OwnTmpfs: true, OwnSharedMemory: true,
			GivenNetwork: manager != Podman, SetNetwork: manager == Kube,
			Restarts: true, Supervised: true,
		}
	}
	return Traits{MayBeService: s.Kind == Adopt, Restarts: s.Kind == Adopt, Supervised: s.Find.Unit != "", StaysStopped: true}
}

// HasOwnNetwork reports whether drover makes a network namespace for the workload.
func (s Spec) HasOwnNetwork() bool {
	t := s.Traits()
	return (t.Sandboxed || t.Apart) && (s.Address != "" || s.Network != "")
}
