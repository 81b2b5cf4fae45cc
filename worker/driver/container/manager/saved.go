package manager

import (
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	workerapi "drover/worker/api"
	"drover/worker/host/mounts"
)

// Saved is what a checkpoint or restore point keeps of a container, besides its image and its files.
type Saved struct {
	Needs   workerapi.Container `json:"needs"`
	Records Records             `json:"records"`
	// Mounts are the mounts that the container's manager provides. A drill, which is a trial restore without a manager,
	// recreates them from this list.
	Mounts []SavedMount `json:"mounts,omitempty"`
}

// SavedMount is a mount that the CRIU images of a container leave out.
type SavedMount struct {
	Key  string    `json:"key"`
	Kind MountKind `json:"kind"`
	// Source is the host's path of a HostPath. Content and Mode are those of an OwnFile.
	Source  string      `json:"source,omitempty"`
	Content []byte      `json:"content,omitempty"`
	Mode    fs.FileMode `json:"mode,omitempty"`
	// Points are the paths in an EmptyDir at which files are mounted.
	Points []string `json:"points,omitempty"`
}

// MountKind says what is mounted.
type MountKind string

const (
	HostPath  MountKind = "path"   // a volume, or something else of its host
	OwnFile   MountKind = "file"   // one that the manager has written, such as /etc/hosts
	EmptyDir  MountKind = "empty"  // it hides a directory, or is the manager's own
	OwnCgroup MountKind = "cgroup" // the container's
)

// maxOwnFile bounds the content of an OwnFile that is kept.
const maxOwnFile = 1 << 20

// SavedMounts describes the mounts that Container.External leaves out of a dump. r are its records.
func (c Container) SavedMounts(r Records) (all []SavedMount, err error) {
	cfg, err := c.Config()
	if err != nil {
		return nil, err
	}
	provided := c.ProvidedMounts(cfg, "")
	for _, destination := range slices.Sorted(maps.Keys(provided)) {
		source := provided[destination]
		m := SavedMount{Key: mountKey(destination), Kind: EmptyDir, Points: c.SecretsIn(cfg, destination)}
		switch info, err := os.Stat(source); {
		case source == "":
			m.Kind = OwnCgroup
		case !c.IsManagers(source) && !slices.ContainsFunc(r.HostFiles, func(f HostFile) bool { return f.Path == source }):
			if m.Kind, m.Source = HostPath, source; len(c.Definitions) > 0 { // a project's volumes have their real paths
				m.Source = mounts.Resolve(source)
			}
		case err == nil && !info.IsDir():
			if m.Kind, m.Mode = OwnFile, info.Mode().Perm(); info.Mode().IsRegular() && info.Size() <= maxOwnFile {
				if m.Content, err = os.ReadFile(source); err != nil {
					return nil, err
				}
			}
		}
		all = append(all, m)
	}
	return all, nil
}

// Address returns the container's first address in its manager's networks, as 10.88.0.2/16, or "" if it has none.
func (s Saved) Address() string {
	for _, name := range slices.Sorted(maps.Keys(s.Needs.Networks)) {
		for _, address := range s.Needs.Networks[name] {
			if !strings.Contains(address, ":") {
				return address
			}
		}
	}
	return s.Needs.JoinedAddress
}
