package snapshot

import (
	"maps"
	"path"
	"slices"
	"strings"

	"drover/worker/driver/supervisor"
	"drover/worker/files"
	"drover/worker/host/mounts"
	"drover/worker/points"
)

// containerPlaces returns the places of a container's point by its own paths: its writable layer, and what it had mounted
// of its volumes. onHost are the point's places by the paths on its host.
func containerPlaces(m Manifest, onHost map[string]string) map[string]string {
	places := map[string]string{"/": points.CopyPath(files.Layer)}
	binds := supervisor.ContainerBinds(*m.Setup.Container)
	for _, inside := range slices.Sorted(maps.Keys(binds)) {
		source := binds[inside]
		for _, volume := range slices.Sorted(maps.Keys(onHost)) { // the innermost comes last
			if volume != "/" && path.IsAbs(inside) && mounts.Below(volume, path.Clean(source)) {
				places[path.Clean(inside)] = path.Join(onHost[volume], strings.TrimPrefix(path.Clean(source), volume))
			}
		}
	}
	return places
}
