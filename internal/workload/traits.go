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
	// Restarts says that something other than drover may start the program again, and that its processes may outlive
	// its root. Supervised says that the user has named what does so.
	Restarts, Supervised bool
	// Snapshots says that it can be checkpointed, protected and left stopped.
	Snapshots bool
}

// Traits returns those of the workload's driver.
func (s Spec) Traits() Traits {
	switch {
	case s.Kind == Run:
		return Traits{Sandboxed: true, OwnOutput: true, OwnTmpfs: true, Snapshots: true}
	case s.IsContainer():
		return Traits{OwnTmpfs: true, Imported: true, Restarts: true, Supervised: true}
	}
	return Traits{Restarts: s.Kind == Adopt, Supervised: s.Find.Unit != "", Snapshots: true}
}

// HasOwnNetwork reports whether drover makes a network namespace for the workload.
func (s Spec) HasOwnNetwork() bool { return s.Traits().Sandboxed && s.Address != "" }
