package repository

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
)

// The files browse*.go list and copy the files of a restore point, by the paths that the workload saw. Start with
// browseFiles.

// BrowseFirst is browseFiles with the first of several sets of places that has the path.
func BrowseFirst(ctx context.Context, point Source, views []map[string]string, q workerapi.FilesQuery, send func(workerapi.FilesPiece) error) error {
	all := map[string]string{}
	for _, places := range views {
		if err := browseFiles(ctx, point, places, q, send); !errors.Is(err, errNoPath) {
			return err
		}
		maps.Copy(all, places)
	}
	return noPath(q.Path, all)
}

var errNoPath = errors.New("the restore point has no")

func noPath(asked string, places map[string]string) error {
	return errs.New(errs.NotFound, "%w %s", errNoPath, asked).
		WithNext("it has the files in %s, and no symbolic link is followed", errs.List(slices.Sorted(maps.Keys(places))))
}

// browseFiles answers a query from a point. places has the path in the point of each directory of the workload.
func browseFiles(ctx context.Context, point Source, places map[string]string, q workerapi.FilesQuery, send func(workerapi.FilesPiece) error) error {
	var out interface {
		Sink
		finish() error
	} = &list{send: send}
	if q.Copy {
		out = newArchive(q.Path, send)
	}
	v := &view{places: places, top: path.Clean(q.Path), deep: q.Copy || q.Recursive, out: out, above: map[string]bool{}}
	for inside := range places {
		for dir := inside; dir != "/"; {
			dir = path.Dir(dir)
			v.above[dir] = false
		}
	}
	if err := v.walk(ctx, point, q.Copy); err != nil {
		return err
	}
	if !v.found {
		return noPath(q.Path, places)
	}
	return out.finish()
}

// view is a Sink that gives entries the workload's paths. A place hides what another has at its path, as a
// mount does.
type view struct {
	places map[string]string
	top    string // that was asked for
	deep   bool
	out    Sink
	above  map[string]bool // the directories that lead to places; true once passed on

	place  string // that is being walked
	hidden bool   // the last entry is
	found  bool
}

func within(dir, name string) bool {
	return name == dir || dir == "/" || strings.HasPrefix(name, dir+"/")
}

// placeOf returns the innermost place that has a path, or "".
func (v *view) placeOf(name string) string {
	for ; v.places[name] == ""; name = path.Dir(name) {
		if name == "/" {
			return ""
		}
	}
	return name
}

func (v *view) selects(name string) bool { return v.deep || name == v.top || path.Dir(name) == v.top }

func (v *view) walk(ctx context.Context, point Source, content bool) error {
	if v.place = v.placeOf(v.top); v.place != "" {
		at := path.Join(v.places[v.place], strings.TrimPrefix(v.top, v.place))
		if err := point.Walk(ctx, Query{Path: at, Shallow: !v.deep, Content: content}, v); err != nil {
			return err
		}
	}
	for _, v.place = range slices.Sorted(maps.Keys(v.places)) {
		if v.place == v.top || !within(v.top, v.place) {
			continue
		}
		err := v.leadTo(path.Dir(v.place))
		if err == nil && v.selects(v.place) {
			err = point.Walk(ctx, Query{Path: v.places[v.place], Shallow: !v.deep, Content: content}, v)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// leadTo passes on the directories from the top down to dir that the point does not have.
func (v *view) leadTo(dir string) error {
	if dir != v.top {
		if err := v.leadTo(path.Dir(dir)); err != nil {
			return err
		}
	}
	if v.above[dir] || !v.selects(dir) {
		return nil
	}
	v.above[dir], v.found = true, true
	return v.out.Entry(&Entry{Path: dir, Attributes: mirror.Attributes{Mode: unix.S_IFDIR | 0o755}})
}

func (v *view) Entry(e *Entry) error {
	shown := *e
	shown.Path = path.Join(v.place, strings.TrimPrefix(e.Path, v.places[v.place]))
	if v.hidden = v.placeOf(shown.Path) != v.place || !v.selects(shown.Path) || mirror.IsStoredWhiteout(e.Attributes); v.hidden {
		return nil
	}
	if _, leads := v.above[shown.Path]; leads {
		v.above[shown.Path] = true
	}
	v.found = true
	return v.out.Entry(&shown)
}

func (v *view) Data(at int64, data []byte) error {
	if v.hidden {
		return nil
	}
	return v.out.Data(at, data)
}
