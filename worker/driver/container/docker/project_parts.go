package docker

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/model/workload"
	"drover/worker/driver/container/manager"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// projects implements manager.Projects.
type projects struct{ dockerManager }

func (d dockerManager) projects() projects { return projects{d} }

// parts sorts what a compose project has on this host into start files and volumes. It is zero for no project.
type parts struct {
	ComposeProject
	ComposeModel
	running, ended []dockerListed // the project's, by name
	carrier        string         // see carrierAmong; "" while the project is apart
	mounted        []string       // the small files among the bind mounts
	binds          []string       // the sources of the bind mounts that move as volumes
}

func projectIn(labels map[string]string) ComposeProject {
	return ComposeProject{
		Name: labels[projectLabel], Dir: labels[projectLabel+".working_dir"],
		Definitions: definitionsIn(labels), EnvFiles: filesIn(labels[projectLabel+".environment_file"]),
	}
}

// isServiceOf reports whether the container is one of the named project's, and not from `compose run`. Other containers
// inherit the project's label from an image that compose has built.
func (l dockerListed) isServiceOf(project string) bool {
	return project != "" && l.Labels[projectLabel] == project && l.Labels["com.docker.compose.oneoff"] == "False"
}

// partsOf returns the parts of a container's project.
func (d projects) partsOf(ctx context.Context, i dockerContainer) (p parts, err error) {
	if p.ComposeProject = projectIn(i.Config.Labels); !filepath.IsAbs(p.Dir) {
		return parts{}, nil
	}
	all, err := d.list(ctx)
	if err != nil {
		return p, err
	}
	slices.SortFunc(all, func(a, b dockerListed) int { return strings.Compare(a.name(), b.name()) })
	for _, l := range all {
		switch {
		case !l.isServiceOf(p.Name) || l.State == "dead" || l.State == "removing":
		case l.runs():
			p.running = append(p.running, l)
		default:
			p.ended = append(p.ended, l)
		}
	}
	for _, l := range p.running { // each knows the files with which it was created
		for _, path := range definitionsIn(l.Labels) {
			if !slices.Contains(p.Definitions, path) {
				p.Definitions = append(p.Definitions, path)
			}
		}
	}
	if p.ComposeModel = p.ComposeProject.Model(ctx); !p.isApart() {
		p.carrier = carrierAmong(p.running, filepath.Dir(filepath.Dir(i.HostnamePath)))
	}
	p.sortMounts()
	return p, nil
}

// isApart reports whether a container of the project has left this host. What looks idle here may then be its old data.
func (p parts) isApart() bool {
	return slices.ContainsFunc(p.Definitions, func(path string) bool {
		return slices.ContainsFunc(manager.RetiredContainers(path), func(name string) bool {
			return manager.HasLeft(path, name) && !slices.ContainsFunc(p.running, func(l dockerListed) bool { return l.name() == name })
		})
	})
}

// isPartial reports whether a container of the project has not come to this host with the others.
func (p parts) isPartial() bool {
	return slices.ContainsFunc(p.Definitions, func(path string) bool {
		return slices.ContainsFunc(manager.RetiredContainers(path), func(name string) bool { return !manager.HasLeft(path, name) })
	})
}

// carrierNote marks the container that has brought the rest of its project to this host.
const carrierNote = "drover-carrier"

// carrierAmong returns the id of the running container that carries the rest of the project. That must not pass to a new
// one, which has no restore points yet. So it is the one that has brought it, or else the one that has been protected
// longest, or else the first. homes is the directory with docker's directories for containers.
func carrierAmong(running []dockerListed, homes string) string {
	if len(running) == 0 {
		return ""
	}
	rank := func(l dockerListed) int64 {
		if manager.Exists(filepath.Join(homes, l.ID, carrierNote)) {
			return 0
		}
		return manager.PinnedAt(l.ID)
	}
	return slices.MinFunc(running, func(a, b dockerListed) int { return cmp.Compare(rank(a), rank(b)) }).ID
}

// sortMounts sets p.mounted and p.binds.
func (p *parts) sortMounts() {
	all := slices.Clone(p.Mounts)
	for _, l := range slices.Concat(p.running, p.ended) {
		for _, m := range l.Mounts {
			if m.Type == "bind" {
				all = append(all, composeMount{Source: filepath.Clean(m.Source), ReadOnly: !m.RW, IsSecret: mounts.Below("/run/secrets", m.Destination)})
			}
		}
	}
	for _, m := range all {
		switch info, err := os.Stat(m.Source); {
		case err != nil || !info.IsDir() && !info.Mode().IsRegular():
		case !info.IsDir() && info.Size() <= maxHostFile && (m.ReadOnly || p.isCommonSetting(m.Source)):
			if m.IsSecret || p.has(m.Source) {
				p.mounted = append(p.mounted, m.Source)
			}
		case p.has(m.Source) && mayReplace(mounts.Resolve(m.Source)) && (!m.ReadOnly || mounts.Below(mounts.Resolve(p.Dir), mounts.Resolve(m.Source))):
			p.binds = append(p.binds, m.Source)
		}
	}
	p.binds = sortedSet(p.binds)
	p.mounted = p.outsideVolumes(p.mounted)
}

// has reports whether a path is in the project's directory. If that is a home or the like, its hidden files are not.
func (p parts) has(path string) bool {
	return p.Dir != "/" && mounts.Below(p.Dir, path) && !(isGeneral(p.Dir) && strings.HasPrefix(path, p.Dir+"/."))
}

// isGeneral reports whether a directory serves more than one program. Projects are also kept in /etc/docker/compose/NAME.
func isGeneral(dir string) bool {
	return volumes.IsSystem(dir) && !(mounts.Below("/etc", dir) && strings.Count(dir, "/") > 2)
}

// mayReplace reports whether a path may become a volume without being named.
func mayReplace(path string) bool {
	return workload.MayBeBind(path) && !isGeneral(path) && volumes.MayReplace(path) == nil && manager.IsLocal(path)
}

// isCommonSetting reports whether a file is taken for a setting although it is mounted writable: it is no database or log,
// and compose or several containers use it. A single file can be the volume of only one workload.
func (p parts) isCommonSetting(path string) bool {
	users := slices.DeleteFunc(slices.Clone(p.running), func(l dockerListed) bool {
		return !slices.ContainsFunc(l.Mounts, func(m dockerMount) bool { return filepath.Clean(m.Source) == path })
	})
	return (len(users) > 1 || slices.Contains(p.Read, path)) && !slices.Contains([]string{".db", ".sqlite", ".sqlite3", ".log"}, filepath.Ext(path))
}

func sortedSet(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

func isWithin(dirs []string, path string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, path) })
}

func (p parts) outsideVolumes(paths []string) []string {
	return slices.DeleteFunc(sortedSet(paths), func(path string) bool { return isWithin(p.binds, path) })
}

// volumeOf returns the outermost volume that has the source of a bind mount, by its real path, or "".
func (p parts) volumeOf(source string) string {
	resolved := mounts.Resolve(source)
	for _, dir := range p.binds {
		if dir = mounts.Resolve(dir); mounts.Below(dir, resolved) {
			return dir
		}
	}
	return ""
}

// settings returns the files besides the definitions that compose reads, or would read if they existed. One of the latter
// must not remain on a host to which the project returns.
func (p parts) settings() []string {
	all := slices.Concat(p.Read, p.EnvFiles, []string{filepath.Join(p.Dir, ".env")})
	for _, stem := range []string{"compose", "docker-compose"} {
		for _, ext := range []string{".yaml", ".yml"} {
			all = append(all, filepath.Join(p.Dir, stem+".override"+ext))
		}
	}
	return slices.DeleteFunc(p.outsideVolumes(all), func(path string) bool { return slices.Contains(p.Definitions, path) })
}

// Limits of the build contexts of one project. They leave room for its other start files.
const maxSourceFiles, maxSourceBytes = 1000, 2 << 20

// sources returns the files of the build contexts that come along, and the contexts that do not.
func (p parts) sources() (files, left []string) {
	var bytes int64
	for _, dir := range p.outsideVolumes(p.Contexts) {
		more, size := slices.Clone(files), bytes
		fits := p.has(dir) && mayReplace(dir) && filepath.Walk(dir+"/", func(path string, info fs.FileInfo, err error) error {
			switch name := filepath.Base(path); {
			case err != nil:
				return err
			case name == ".git" || strings.Contains(name, ".drover-") || strings.Contains(name, manager.Retired) || isWithin(p.binds, path):
				if info.IsDir() {
					return fs.SkipDir
				}
			case info.Mode().IsRegular() && !slices.Contains(p.Definitions, path):
				if more, size = append(more, path), size+info.Size(); len(more) > maxSourceFiles || size > maxSourceBytes {
					return fs.ErrInvalid
				}
			}
			return nil
		}) == nil
		if fits {
			files, bytes = more, size
		} else if manager.Exists(dir) {
			left = append(left, dir)
		}
	}
	return files, left
}

// Files implements manager.Projects.
func (d projects) Files(ctx context.Context, id string) (f manager.ProjectFiles, err error) {
	i, err := d.inspect(ctx, id)
	if manager.IsMissing(err) {
		return f, nil
	} else if err != nil {
		return f, err
	}
	p, err := d.partsOf(ctx, i)
	if err != nil || !manager.Exists(p.Dir) {
		return f, err
	}
	f = manager.ProjectFiles{Project: p.Name, Definitions: p.outsideVolumes(p.Definitions), Settings: p.settings(), Mounted: p.mounted, Volumes: p.binds}
	for _, path := range filesIn(i.Config.Labels[projectLabel+".config_files"]) {
		if !slices.Contains(p.Definitions, path) { // it was renamed, and a former host must not keep it
			f.Definitions = append(f.Definitions, path)
		}
	}
	if p.carrier == i.ID {
		f.Sources, _ = p.sources()
	}
	return f, nil
}
