package snapshot

import (
	"context"
	"encoding/json"
	"path"
	"slices"
	"strings"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/internal/snapshot/points"
	"drover/worker/internal/snapshot/repository"
)

// PlacesIn returns the directories whose files a point has: the path in the point, by the path in the workload.
func PlacesIn(ctx context.Context, point repository.Source) (map[string]string, error) {
	var text manifestText
	if err := point.Walk(ctx, repository.Query{Path: manifestFile, Content: true}, &text); err != nil {
		return nil, err
	}
	var m Manifest
	if err := json.Unmarshal(text, &m); err != nil {
		return nil, workerapi.Damaged("its manifest cannot be read")
	}
	places := map[string]string{}
	for _, c := range m.Copies {
		if path.IsAbs(c.Inside) {
			places[path.Clean(c.Inside)] = points.CopyPath(c.Volume)
		}
		for i, v := range m.Spec.Volumes { // one that lies in another has no copy of its own
			rest, below := strings.CutPrefix(v.Host+"/", c.Host+"/")
			if below && !v.Shared && !slices.ContainsFunc(m.Copies, func(c fileCopy) bool { return c.Volume == i }) {
				places[path.Clean(v.Inside)] = path.Join(points.CopyPath(c.Volume), rest)
			}
		}
	}
	return places, nil
}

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
