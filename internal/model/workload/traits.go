package workload

// Traits are what a workload's driver does and allows. They follow from the spec and are not stored. Code outside the
// drivers asks for a trait, never for the kind.
type Traits struct {
	// Sandboxed says that drover starts the tree, and makes its root, mounts and namespaces on every host. Otherwise
	// the tree was there first, and sees the files of its host or of its manager.
	Sandboxed bool
	// OwnOutput says that drover keeps its stdout and stderr, which move with it.
	OwnOutput bool
	// OwnTmpfs says that its tmpfs mounts are not the host's, so their files move with it.
	OwnTmpfs bool
	// Imported says that a container manager builds its place on the target, from an image and records.
	Imported bool
	// GivenNetwork says that its manager sets up all of its network namespace, differently on each host.
	GivenNetwork bool
	// SetNetwork says that all members of its set are in that namespace.
	SetNetwork bool
	// Restarts says that something other than drover may start the program again, and that its processes may outlive
	// its root. Supervised says that the user has named what does so.
	Restarts, Supervised bool
	// StaysStopped says that it can be left stopped.
	StaysStopped bool
	// Apart says that it is a drill's copy of a tree that drover has not started. It has a network and mounts of its own,
	// and no manager.
	Apart bool
}

// Nowhere is the Spec.Link of a drill's copy, whose packets reach nobody. No real link can have this name.
const Nowhere = "/nowhere"

// Traits returns those of the workload's driver.
func (s Spec) Traits() Traits {
	switch {
	case s.Kind == Run:
		return Traits{Sandboxed: true, OwnOutput: true, OwnTmpfs: true, StaysStopped: true}
	case s.Link == Nowhere:
		return Traits{Apart: true}
	case s.IsContainer():
		manager, _ := s.Container()
		return Traits{OwnTmpfs: true, Imported: true, GivenNetwork: manager != Podman, SetNetwork: manager == Kube, Restarts: true, Supervised: true}
	}
	return Traits{Restarts: s.Kind == Adopt, Supervised: s.Find.Unit != "", StaysStopped: true}
}

// HasOwnNetwork reports whether drover makes a network namespace for the workload.
func (s Spec) HasOwnNetwork() bool {
	t := s.Traits()
	return (t.Sandboxed || t.Apart) && (s.Address != "" || s.Network != "")
}
