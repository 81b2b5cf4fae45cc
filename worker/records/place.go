package records

import (
	"cmp"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/files/volumes"
)

// Place lists a tree's host resources. It is saved before they are created: listing a missing resource is harmless, but
// an unlisted one would leak.
type Place struct {
	Cgroup string `json:"cgroup,omitempty"` // absolute
	// Foreign says that the cgroup is an adopted tree's own, which drover did not make and does not remove.
	Foreign bool `json:"foreign,omitempty"`
	// HasPlaceholder says that the cgroup has only a placeholder process, which the arriving tree will replace.
	HasPlaceholder bool             `json:"-"`
	Volumes        []volumes.Volume `json:"volumes,omitempty"`
	// CommonVolumes is set if the tree shares volumes with other workloads that move together with it. It is valid only
	// during the migration that it names.
	CommonVolumes *volumes.Common `json:"company,omitempty"`
	// Made are directories that drover made in the host's file system, outermost first; they go with the tree if they
	// are empty.
	Made []string `json:"made,omitempty"`
	// Points are the volume mount points that drover created, as paths in the tree's root, outermost first.
	Points []string `json:"points,omitempty"`
	// Root is the tree's own copy of its root file system, "" if it has none.
	Root string `json:"root,omitempty"`
	// Wanted lists the programs or root file system that this host lacks and has asked the source for. It is nil if
	// there are none.
	Wanted *workerapi.Wanted `json:"wanted,omitempty"`
	// Covered are the paths in the tree's root at which copies of its programs are mounted. Stubs are the files and
	// directories that drover created as mount points for the copies, outermost first.
	Covered []string `json:"covered,omitempty"`
	Stubs   []string `json:"stubs,omitempty"`
	// Container is set if the tree is a container.
	Container *manager.Container `json:"container,omitempty"`
	// Placeholder is the pid of the process for which the service's manager has made the sandbox of an arriving tree, or 0.
	Placeholder int `json:"seat,omitempty"`
	// PidCounter is not 0 if an arriving tree is to get a pid namespace; see pids.NamespaceCounter.
	PidCounter int `json:"pid_counter,omitempty"`
	// Lock is the criu.LockName of the table with which a dump locked a stopped tree's connections, or "".
	Lock string `json:"lock,omitempty"`
}

// Rooted returns the spec with the directory that is the tree's root on this host.
func (p Place) Rooted(s workload.Spec) workload.Spec {
	s.Rootfs = cmp.Or(p.Root, s.Rootfs)
	return s
}

// AwayNotes returns the paths of marker files, which exist while the files that define the tree's container on this
// host are retired. See manager.Container.AwayNotes.
func (p Place) AwayNotes() []string { return p.Container.AwayNotes() }

// AwaitsRoot reports whether the tree's root file system, including its mount points, is received in a migration.
func (p Place) AwaitsRoot() bool { return p.Wanted != nil && p.Wanted.Root }

// Mounted returns the volumes that are mounted for the tree, which excludes the discovered ones. The result is a prefix
// of p.Volumes, so the indexes match.
func (p Place) Mounted() []volumes.Volume {
	if i := slices.IndexFunc(p.Volumes, func(v volumes.Volume) bool { return v.Found }); i >= 0 {
		return p.Volumes[:i]
	}
	return p.Volumes
}

// CheckNamed fails unless r still has the named volumes want. A copy of a volume is known by its position alone.
func (r *Record) CheckNamed(want []workload.Volume) error {
	if slices.Equal(r.Spec.Named(), want) {
		return nil
	}
	return errs.New(errs.Conflict, "an update has just changed the volumes of service %s", r.Spec.Name).WithNext("try again")
}

// AddFound sets the discovered volumes to dirs. dirs must start with those that r already has, whose files exist on no
// other host.
func (r *Record) AddFound(dirs []string) error {
	kept := r.Spec.Found()
	if len(dirs) < len(kept) || !slices.Equal(dirs[:len(kept)], kept) {
		return errs.New(errs.Conflict, "service %s has the directories %v, and is to move with %v", r.Spec.Name, kept, dirs).WithNext("try again")
	}
	spec := r.Spec.WithFound(dirs)
	if err := spec.CheckFound(); err != nil {
		return err
	}
	for _, v := range spec.Volumes[len(r.Spec.Volumes):] {
		r.Place.Volumes = append(slices.Clip(r.Place.Volumes), volumes.Volume{Volume: v, File: volumes.IsFile(v.Host)})
		r.Added++
	}
	r.Spec = spec
	return nil
}

// DropAdded undoes AddFound: the tree stays, and the next move searches anew.
func (r *Record) DropAdded() {
	found := r.Spec.Found()
	r.Spec = r.Spec.WithFound(found[:len(found)-r.Added])
	r.Place.Volumes, r.Added = r.Place.Volumes[:len(r.Place.Volumes)-r.Added], 0
}
