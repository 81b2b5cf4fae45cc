package resources

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/state/records"
)

// asideList returns the path of the list of directories that were set aside for incoming volumes. The list outlives the
// workloads. An entry is added before its directory is created and dropped after it is removed, so that none is ever
// unlisted.
func (h *Host) asideList() string { return filepath.Join(h.Store.Dir(), "set-aside.json") }

// SetAside lists, sorted by path, the directories that hold the content which volumes replaced.
func (h *Host) SetAside() ([]workerapi.SetAside, error) {
	h.asides.Lock()
	defer h.asides.Unlock()
	all, err := h.loadAsides()
	return slices.DeleteFunc(all, func(a workerapi.SetAside) bool { return !files.Exists(a.Path) }), err
}

func (h *Host) loadAsides() (all []workerapi.SetAside, err error) {
	b, err := os.ReadFile(h.asideList())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &all)
	}
	if err != nil {
		return nil, errs.New(errs.Failed, "read what is set aside on this host: %w", err).WithNext("look at %s; it lists directories that drover has renamed", h.asideList())
	}
	return all, nil
}

// noteAside lists what is about to be set aside for a volume.
func (h *Host) noteAside(name string, v volumes.Volume) error {
	return h.changeAsides(func(all []workerapi.SetAside) []workerapi.SetAside {
		if slices.ContainsFunc(all, func(a workerapi.SetAside) bool { return a.Path == v.SetAside }) {
			return all
		}
		return append(all, workerapi.SetAside{Path: v.SetAside, Volume: v.Host, Workload: name, Since: time.Now().UTC()})
	})
}

// ListAside lists a directory into which a driver has put a workload's files from of.
func (h *Host) ListAside(name, of, dir string) error {
	return h.noteAside(name, volumes.Volume{Volume: workload.Volume{Host: of}, SetAside: dir})
}

// dropAside removes what has been set aside of one of drover's own directories.
func (h *Host) dropAside(dir string) error {
	all, err := h.SetAside()
	for _, a := range all {
		if a.Volume == dir {
			err = errors.Join(err, volumes.RemoveAll(a.Path))
		}
	}
	return err
}

// ForgetAsides drops the entries whose directories no longer exist.
func (h *Host) ForgetAsides() error {
	return h.changeAsides(func(all []workerapi.SetAside) []workerapi.SetAside {
		return slices.DeleteFunc(slices.Clone(all), func(a workerapi.SetAside) bool { return !files.Exists(a.Path) })
	})
}

func (h *Host) changeAsides(f func([]workerapi.SetAside) []workerapi.SetAside) error {
	h.asides.Lock()
	defer h.asides.Unlock()
	was, err := h.loadAsides()
	if err != nil {
		return err
	}
	is := f(was)
	if slices.Equal(was, is) {
		return nil
	}
	if len(is) == 0 {
		return os.Remove(h.asideList())
	}
	slices.SortFunc(is, func(a, b workerapi.SetAside) int { return strings.Compare(a.Path, b.Path) })
	b, err := json.MarshalIndent(is, "", " ")
	if err != nil {
		return err
	}
	return durable.Replace(h.asideList(), b)
}

// earlierAside is the suffix that the first release gave to directories it set aside.
const earlierAside = ".drover-replaced"

// AdoptEarlier converts the volumes in a record of the first release to the current format.
func (h *Host) AdoptEarlier(r *records.Record) (all error) {
	for i := range r.Place.Volumes {
		v := &r.Place.Volumes[i]
		all = errors.Join(all, v.Adopt())
		if v.SetAside != "" {
			all = errors.Join(all, h.noteAside(r.Spec.Name, *v))
		}
		if old := v.Host + earlierAside; files.Exists(old) {
			all = errors.Join(all, h.noteAside(r.Spec.Name, volumes.Volume{Volume: v.Volume, SetAside: old}))
		}
	}
	return all
}

// ClearOutput removes the output of an earlier tree of that name.
func (h *Host) ClearOutput(name string) error {
	if err := errors.Join(h.dropAside(h.Store.Output(name)), os.RemoveAll(h.Store.Output(name)), h.ForgetAsides()); err != nil {
		return errs.New(errs.Failed, "clear the output of workload %s: %w", name, err)
	}
	return nil
}
