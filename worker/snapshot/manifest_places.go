package snapshot

import (
	"context"
	"encoding/json"
	"path"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/points"
	"drover/worker/repository"
)

// PlacesIn returns the directories whose files a point has: the path in the point, by the path in the workload. A
// container's point has two such views: by the container's paths, and by those on its host.
func PlacesIn(ctx context.Context, point repository.Source) (views []map[string]string, _ error) {
	var text manifestText
	if err := point.Walk(ctx, repository.Query{Path: manifestFile, Content: true}, &text); err != nil {
		return nil, err
	}
	var m Manifest
	if err := json.Unmarshal(text, &m); err != nil {
		return nil, workerapi.Damaged("its manifest cannot be read")
	}
	places := map[string]string{}
	if m.Local != nil && m.Local.Inside != "" {
		places["/"] = points.CopyPath(m.Local.Volume)
	}
	for _, c := range m.Copies {
		if c.File {
			if err := familyIn(ctx, point, c, places); err != nil {
				return nil, err
			}
		} else if path.IsAbs(c.Inside) {
			places[path.Clean(c.Inside)] = points.CopyPath(c.Volume)
		}
		for i, v := range m.Spec.Volumes { // one that lies in another has no copy of its own
			rest, below := strings.CutPrefix(v.Host+"/", c.Host+"/")
			if below && !v.Shared && !slices.ContainsFunc(m.Copies, func(c fileCopy) bool { return c.Volume == i }) {
				places[path.Clean(v.Inside)] = path.Join(points.CopyPath(c.Volume), rest)
			}
		}
	}
	if m.Setup.Container != nil {
		views = append(views, containerPlaces(m, places))
	}
	return append(views, places), nil
}

// familyIn adds a place for each file in the copy of a single file.
func familyIn(ctx context.Context, point repository.Source, c fileCopy, places map[string]string) error {
	return point.Walk(ctx, repository.Query{Path: points.CopyPath(c.Volume), Shallow: true}, eachEntry(func(at string) {
		if rest, ok := strings.CutPrefix(at, path.Join(points.CopyPath(c.Volume), path.Base(c.Host))); ok && path.IsAbs(c.Inside) {
			places[path.Clean(c.Inside+rest)] = at
		}
	}))
}

// eachEntry is a repository.Sink for paths.
type eachEntry func(path string)

func (f eachEntry) Entry(e *repository.Entry) error {
	f(e.Path)
	return nil
}

func (eachEntry) Data(int64, []byte) error { return nil }

// manifestText is a repository.Sink for the manifest.
type manifestText []byte

func (*manifestText) Entry(e *repository.Entry) error {
	if e.Size > maxManifest {
		return errs.New(errs.Refused, "%s is larger than %d bytes", e.Path, maxManifest)
	}
	return nil
}

func (t *manifestText) Data(_ int64, data []byte) error {
	*t = append(*t, data...)
	return nil
}

// Isolate gives each of the workload's volumes a place of its own in dir, for a drill.
func (m *Manifest) Isolate(dir string) {
	m.Spec.Volumes = slices.Clone(m.Spec.Volumes)
	for i, v := range m.Spec.Volumes {
		if v.Shared { // the point has no copy, so the drill covers the volume itself
			continue
		}
		own := path.Join(dir, strconv.Itoa(i))
		if slices.ContainsFunc(m.Copies, func(c fileCopy) bool { return c.Volume == i && c.File }) {
			own = path.Join(own, path.Base(v.Host))
		}
		m.Spec.Volumes[i].Host, m.Spec.Volumes[i].Found = own, false
	}
}
