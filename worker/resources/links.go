package resources

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/records"
)

// Links makes and removes the symbolic links to volumes on a host. They belong to volumes, which outlast a workload's
// records and may be those of a whole set. So they have a list of their own. An entry is added before anything is
// renamed, and dropped after all is put back.
type Links struct{ host *Host }

// LinksOn returns a host's Links.
func LinksOn(h *Host) Links { return Links{h} }

func (ls Links) file() string { return filepath.Join(ls.host.Store.Dir(), "links.json") }

// listLocked returns the stored list. The caller holds ls.host.linking.
func (ls Links) listLocked() (all []volumes.Link, err error) {
	text, err := os.ReadFile(ls.file())
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.Failed, "read which links drover has made: %w", err).WithNext("remove %s; the links then stay", ls.file())
	}
	return all, nil
}

// Paths returns the places of the links that drover has made.
func (ls Links) Paths() (paths []string, _ error) {
	ls.host.linking.Lock()
	defer ls.host.linking.Unlock()
	all, err := ls.listLocked()
	for _, l := range all {
		paths = append(paths, l.Path)
	}
	return paths, err
}

func (ls Links) saveLocked(all []volumes.Link) error {
	if len(all) == 0 {
		return errs.Except(os.Remove(ls.file()), fs.ErrNotExist)
	}
	text, err := json.MarshalIndent(all, "", " ")
	if err != nil {
		return err
	}
	return durable.Replace(ls.file(), text)
}

// Check refuses links of a workload that cannot be made on this host, or whose places others use. It returns those
// that are to be made. members names the workloads whose copies here are replaced too.
func (ls Links) Check(ctx context.Context, s workload.Spec, all []workerapi.VolumeLink, members ...string) (lacking []workerapi.VolumeLink, _ error) {
	for _, l := range volumes.LackingLinks(all, s) {
		at := osfile.Follow(l.Path)
		if ls.arrivesWithOther(s.Name, l.Path) {
			continue
		}
		if err := volumes.CheckLink(l, s); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(ls.host.Hidden, func(own string) bool { return volumes.Nested(at, mounts.Resolve(own)) }) {
			return nil, errs.New(errs.Refused, "the service reaches %s by the path %s, where this host has drover's own files", l.To, l.Path).
				WithNext("choose another host")
		}
		if other := UserOutside(ls.host, s.Name, l.Path, members); other != "" {
			return nil, errs.New(errs.Conflict, "the service reaches %s by the path %s, where service %s has a volume on this host", l.To, l.Path, other).
				WithNext("choose another host, or move %s away", other)
		}
		if ls.host.Vacant != nil && files.Exists(at) {
			if err := ls.host.Vacant(ctx, at); err != nil {
				return nil, err
			}
		}
		lacking = append(lacking, l)
	}
	return lacking, nil
}

// arrivesWithOther reports whether a path lies in a volume that another workload is just bringing, with its links.
func (ls Links) arrivesWithOther(name, path string) bool {
	return slices.ContainsFunc(ls.host.Store.Others(name), func(other records.Record) bool {
		arrives := other.State == records.Reserved || other.State == workload.Starting
		return arrives && slices.ContainsFunc(other.Spec.Carried(), func(dir string) bool { return mounts.Below(dir, filepath.Dir(path)) })
	})
}

// Make makes the links that Check has returned, and notes new directories in r. It returns the paths of the
// links that it has begun to make, also after an error.
func (ls Links) Make(r *records.Record, lacking []workerapi.VolumeLink, from workerapi.VolumeAccess) (paths []string, _ error) {
	if len(lacking) == 0 {
		return nil, nil
	}
	ls.host.linking.Lock()
	defer ls.host.linking.Unlock()
	all, err := ls.listLocked()
	if err != nil {
		return nil, err
	}
	for _, l := range lacking {
		if volumes.LinkHolds(l) { // by an earlier one, or by another member of the set
			continue
		}
		if err := MakeParents(&r.Place, l.Path, from); err != nil {
			return paths, err
		}
		all = append(all, volumes.PlanLink(l.Path, volumes.LinkContent(l), volumes.VolumeOf(l, r.Spec)))
		link := &all[len(all)-1]
		listAside := func() error {
			if link.SetAside == "" {
				return nil
			}
			return ls.host.Asides.Add(r.Spec.Name, link.Path, link.SetAside)
		}
		if err := cmp.Or(ls.saveLocked(all), listAside()); err != nil {
			return paths, err
		}
		paths = append(paths, l.Path)
		err := link.Make()
		if err := cmp.Or(err, listAside(), ls.saveLocked(all)); err != nil { // an Asides.Prune may have come before the rename
			return paths, err
		}
	}
	return paths, nil
}

// TakeBack removes the links that which selects, and restores what they have replaced. Idempotent.
func (ls Links) TakeBack(which func(volumes.Link) bool) error {
	return ls.drop(which, (*volumes.Link).PutBack)
}

// LinksTo selects the links to a volume.
func LinksTo(volume string) func(volumes.Link) bool {
	return func(l volumes.Link) bool { return l.Volume == volume }
}

// Keep makes the links to a workload's volumes the host's own, because the volumes stay here without it.
func (ls Links) Keep(s workload.Spec) error {
	stays := func(l volumes.Link) bool {
		return slices.Contains(s.Carried(), l.Volume) && ls.host.UserOf(s.Name, l.Volume) == ""
	}
	return ls.drop(stays, func(*volumes.Link) error { return nil })
}

// drop takes the selected links off the list, the newest first, as far as end succeeds for them.
func (ls Links) drop(which func(volumes.Link) bool, end func(*volumes.Link) error) error {
	ls.host.linking.Lock()
	defer ls.host.linking.Unlock()
	all, err := ls.listLocked()
	if !slices.ContainsFunc(all, which) {
		return err
	}
	for i := len(all) - 1; i >= 0; i-- {
		if !which(all[i]) {
			continue
		}
		if failed := end(&all[i]); failed != nil {
			err = errors.Join(err, failed)
		} else {
			all = slices.Delete(all, i, i+1)
		}
	}
	return errors.Join(err, ls.saveLocked(all))
}
