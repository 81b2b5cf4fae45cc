package manager

import (
	"context"
	"encoding/json"
	"io"
	"maps"
	"slices"
)

// Projects gives access to the parts of a compose project that are no running containers. Every member carries the
// project's files. One running container, the carrier, has the rest: the containers that have ended, and the volumes
// and images that no running container has.
type Projects interface {
	// Files returns the start files of a container's project. They are zero if it has none, or does not exist.
	Files(ctx context.Context, id string) (ProjectFiles, error)
	// Rest returns what a container carries for its project, or nil.
	Rest(ctx context.Context, id string) (*ProjectRest, error)
	// HandOver says that the target of c's move has taken the ended containers in rest, which may be nil. They cannot start
	// here until Runner.Rearm, and Mover.Remove removes them with c.
	HandOver(ctx context.Context, c Container, rest *ProjectRest) error
	// MakeWay removes the container of that name if its project has left it here, and sets its files aside. It follows
	// Mover.Plan, and precedes the creation of any member, which might join the old one's network.
	MakeWay(ctx context.Context, name string) error
	// SaveImages is Images.SaveImage for several images.
	SaveImages(ctx context.Context, ids []string, to io.Writer) error
}

// ProjectFiles are the paths on a host that a compose project needs besides its volumes. They need not exist.
type ProjectFiles struct {
	Project     string
	Definitions []string // they may be retired
	Settings    []string // the other files that compose reads
	Mounted     []string // small files that containers mount
	Sources     []string // what images are built from
	// Volumes are the project's bind mounts that move as volumes. Only the symbolic links on their way are start files.
	Volumes []string
}

// ProjectRest is what the carrier of a compose project has for the others.
type ProjectRest struct {
	// Running has the names of the running containers that were created with each compose file.
	Running map[string][]string `json:"running,omitempty"`
	Ended   []EndedContainer    `json:"ended,omitempty"`
	// IsPartial says that the project has further containers on other hosts.
	IsPartial bool `json:"partial,omitempty"`
	// Names has the id of the image behind each name that the project uses.
	Names map[string]string `json:"names,omitempty"`
	// Images and Volumes are the ids and the paths of those that no running container has.
	Images  []string `json:"images,omitempty"`
	Volumes []string `json:"volumes,omitempty"`
}

// EndedContainer is a container of a project that does not run.
type EndedContainer struct {
	ID      string          `json:"id"`
	Image   string          `json:"image"` // it includes the container's writable layer
	Restart string          `json:"restart,omitempty"`
	Records json.RawMessage `json:"records"` // the manager's own
}

// ImageIDs returns r.Images. r may be nil.
func (r *ProjectRest) ImageIDs() []string {
	if r == nil {
		return nil
	}
	return r.Images
}

// isValid reports whether all ids and paths are well-formed. r may be nil.
func (r *ProjectRest) isValid() bool {
	if r == nil {
		return true
	}
	ids := slices.AppendSeq(slices.Clone(r.Images), maps.Values(r.Names))
	for _, e := range r.Ended {
		ids = append(ids, e.ID, e.Image)
	}
	for path := range r.Running {
		if !IsHostPath(path) {
			return false
		}
	}
	return !slices.ContainsFunc(ids, func(id string) bool { return !IsID(id) })
}

// IsID reports whether a text is the id of a container or an image.
func IsID(id string) bool { return id != "" && IDIn(id) == id }
