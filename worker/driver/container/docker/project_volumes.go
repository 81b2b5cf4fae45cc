package docker

import (
	"context"
	"encoding/json"
	"net/url"
	"os"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
	"drover/worker/host/mounts"
)

// withLabel returns the query that selects docker's objects by a label, given as NAME or NAME=VALUE.
func withLabel(label string) string {
	filter, _ := json.Marshal(map[string][]string{"label": {label}}) // strings always can be
	return "?filters=" + url.QueryEscape(string(filter))
}

// idleVolumes returns the project's named volumes and bind mounts that no running container has.
func (d projects) idleVolumes(ctx context.Context, p parts) (named map[string]manager.NamedVolume, binds []string, err error) {
	type listed struct {
		Name string
		manager.NamedVolume
	}
	all, err := dockerapi.Get[struct{ Volumes []listed }](ctx, "/volumes")
	named = map[string]manager.NamedVolume{}
	for _, v := range all.Volumes {
		isProjects := v.Labels[projectLabel] == p.Name && v.IsPlain() || slices.ContainsFunc(p.ended, func(l dockerListed) bool { return l.hasVolume(v.Name) })
		if isProjects && !slices.ContainsFunc(p.running, func(l dockerListed) bool { return l.hasVolume(v.Name) }) {
			named[v.Name] = v.NamedVolume
		}
	}
	var used []string
	for _, l := range p.running {
		used = append(used, p.volumesIn(l.Mounts)...)
	}
	for _, source := range p.binds {
		if dir := p.volumeOf(source); !slices.Contains(used, dir) {
			binds = append(binds, dir)
		}
	}
	return named, sortedSet(binds), err
}

// volumesIn returns the volumes that a container's bind mounts need.
func (p parts) volumesIn(all []dockerMount) (dirs []string) {
	for _, m := range all {
		if dir := p.volumeOf(m.Source); m.Type == "bind" && dir != "" {
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// projectVolumes adds the container's bind mounts in its project's directory to the report, and for the carrier
// the project's idle volumes.
func (e *examination) projectVolumes(ctx context.Context, p parts) error {
	dirs := p.volumesIn(e.is.Mounts)
	if p.carrier == e.is.ID {
		named, binds, err := e.projects().idleVolumes(ctx, p)
		if dirs = append(dirs, binds...); err != nil {
			return err
		}
		for _, name := range sortedKeys(named) {
			e.AddVolume(name, named[name])
		}
		e.noteEnded(p)
	} else if p.carrier == "" && len(p.ended) > 0 {
		e.Undecided("ended:"+p.Name, "to take them along, first bring the whole project back here",
			"a part of the project has left, so its ended containers stay here with their volumes").OnlyMoves = true
	}
	for _, dir := range sortedSet(dirs) {
		if !slices.ContainsFunc(e.Spec.Named(), func(v workload.Volume) bool { return mounts.Below(mounts.Resolve(v.Host), dir) }) {
			e.Report.Volumes = append(e.Report.Volumes, dir)
			e.Note("", "%s moves along", dir)
		}
	}
	return nil
}

// noteEnded names the project's ended containers, and reports what they have written outside the project.
func (e *examination) noteEnded(p parts) {
	for _, l := range p.ended {
		e.Note("", "container %s, which does not run, moves along", l.name())
		for _, m := range l.Mounts {
			has := func(other dockerListed) bool {
				return slices.ContainsFunc(other.Mounts, func(o dockerMount) bool { return o.RW && mounts.Below(o.Source, m.Source) })
			}
			if info, err := os.Stat(m.Source); err == nil && info.IsDir() && m.Type == "bind" && m.RW && p.volumeOf(m.Source) == "" &&
				!isWithin(slices.Concat(e.Spec.Carried(), e.Spec.Shared()), m.Source) && !slices.ContainsFunc(p.running, has) {
				e.Undecided("stays:"+m.Source, "for it to move, "+e.Spec.AgainWith([]string{m.Source}), "%s stays here, although container %s has it mounted", m.Source, l.name())
			}
		}
	}
}

// keepVolumes calls KeepVolumes, and ties the container to others that use any of its volumes.
func (e *examination) keepVolumes() {
	e.KeepVolumes()
	e.Report.Needs.ProjectVolumes = !slices.IsSorted(e.Report.Volumes) || slices.ContainsFunc(e.Report.Volumes, func(dir string) bool {
		return !dockerListed{Mounts: e.is.Mounts}.hasVolume(workload.VolumeName(dir))
	})
	if n := len(e.Report.Volumes); n > workload.MostFound {
		e.Refuse("name a directory that has several of them with --volume, or remove unused ones", "it has %d volumes, and at most %d are detected", n, workload.MostFound)
		e.SetCode(errs.NeedsVolume)
	}
	for _, other := range e.others {
		isTied := slices.ContainsFunc(e.Report.Mates, func(m manager.Peer) bool { return m.ID == other.ID && m.Needed })
		for _, dir := range e.Report.Volumes {
			uses := slices.ContainsFunc(other.Mounts, func(m dockerMount) bool { return m.Type == "bind" && mounts.Below(dir, mounts.Resolve(m.Source)) }) ||
				other.hasVolume(workload.VolumeName(dir))
			if uses && other.runs() && !isTied {
				e.Report.Mates = append(e.Report.Mates, manager.Peer{ID: other.ID, Name: other.name(), Why: "have " + dir, Needed: true})
				break
			}
		}
	}
}
