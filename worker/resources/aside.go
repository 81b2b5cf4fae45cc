package resources

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/files/volumes"
)

// Asides is the stored list of directories that drover has set aside: it has renamed them, because the volume of an
// incoming workload needed their path. They hold the user's data, so the list is kept after the workloads are gone. An
// entry is added before its directory is created and dropped after it is removed, so that none is ever unlisted.
type Asides struct {
	file string
	mu   sync.Mutex // guards the file

	sizes atomic.Pointer[map[workerapi.SetAside]measured] // set by Measure
}

// NewAsides returns the list that is kept in a worker's state directory.
func NewAsides(stateDir string) *Asides {
	return &Asides{file: filepath.Join(stateDir, "set-aside.json")}
}

// List returns, sorted by path, the directories that hold the content which volumes replaced.
func (l *Asides) List() ([]workerapi.SetAside, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all, err := l.load()
	return slices.DeleteFunc(all, func(a workerapi.SetAside) bool { return !files.Exists(a.Path) }), err
}

func (l *Asides) load() (all []workerapi.SetAside, err error) {
	b, err := os.ReadFile(l.file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	if err != nil {
		return nil, errs.New(errs.Failed, "read what is set aside on this host: %w", err).WithNext("look at %s; it lists directories that drover has renamed", l.file)
	}
	return all, nil
}

// note lists what is about to be set aside for a volume.
func (l *Asides) note(name string, v volumes.Volume) error {
	return l.change(func(all []workerapi.SetAside) []workerapi.SetAside {
		if slices.ContainsFunc(all, func(a workerapi.SetAside) bool { return a.Path == v.SetAside }) {
			return all
		}
		return append(all, workerapi.SetAside{Path: v.SetAside, Volume: v.Host, Workload: name, Since: time.Now().UTC()})
	})
}

// Add lists dir as set aside. A driver has moved files of the named workload there; of is the directory that they came
// from.
func (l *Asides) Add(name, of, dir string) error {
	return l.note(name, volumes.Volume{Host: of, SetAside: dir})
}

// remove deletes every directory that was set aside from dir, which must be one of drover's own directories.
func (l *Asides) remove(dir string) error {
	all, err := l.List()
	for _, a := range all {
		if a.Volume == dir {
			err = errors.Join(err, volumes.RemoveAll(a.Path))
		}
	}
	return err
}

// Prune drops the entries whose directories no longer exist.
func (l *Asides) Prune() error {
	return l.change(func(all []workerapi.SetAside) []workerapi.SetAside {
		return slices.DeleteFunc(slices.Clone(all), func(a workerapi.SetAside) bool { return !files.Exists(a.Path) })
	})
}

func (l *Asides) change(f func([]workerapi.SetAside) []workerapi.SetAside) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	was, err := l.load()
	if err != nil {
		return err
	}
	is := f(was)
	if slices.Equal(was, is) {
		return nil
	}
	if len(is) == 0 {
		return os.Remove(l.file)
	}
	slices.SortFunc(is, func(a, b workerapi.SetAside) int { return strings.Compare(a.Path, b.Path) })
	b, err := json.MarshalIndent(is, "", " ")
	if err != nil {
		return err
	}
	return durable.Replace(l.file, b)
}
