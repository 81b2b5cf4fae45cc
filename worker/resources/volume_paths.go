package resources

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/files/startfiles"
	"drover/worker/files/volumes"
	"drover/worker/records"
)

// VolumeUser is a tree whose volumes are to go to another host.
type VolumeUser struct {
	Spec  workload.Spec // with its discovered volumes
	Pids  []int
	Unit  string   // its systemd service, or ""
	Binds []string // the host paths that a container has mounted
	// Owners are accounts that own files in its volumes. Describe adds to them.
	Owners volumes.IDs
}

// maxInspected limits the processes that Describe reads. The others are copies of those, as a rule.
const maxInspected = 32

// Describe returns by which links the tree reaches its volumes, and who else can reach them.
func (u VolumeUser) Describe(ctx context.Context) ([]workerapi.VolumeLink, workerapi.VolumeAccess, error) {
	u.Pids = u.Pids[:min(len(u.Pids), maxInspected)]
	clues := volumes.LinkClues{Paths: u.Binds}
	owners := volumes.NewIDs()
	if !u.Spec.Traits().OwnRoot {
		owners = u.owners()
	}
	if !u.Spec.Traits().OwnRoot && len(u.Spec.Carried()) > 0 {
		var err error
		if clues, err = u.clues(ctx); err != nil {
			return nil, workerapi.VolumeAccess{}, errs.Wrap(err, "search for links to the volumes of service %s", u.Spec.Name)
		}
	}
	found := volumes.FindLinks(u.Spec.Volumes, clues)
	var paths []string
	for _, l := range found {
		paths = append(paths, l.Path)
	}
	return found, volumes.AccessHere().Describe(u.Spec.Carried(), paths, owners), nil
}

func (u VolumeUser) owners() volumes.IDs {
	all := u.Owners
	for _, pid := range u.Pids {
		status := proc.Status(pid)
		for key, ids := range map[string]map[int]bool{"Uid": all.Users, "Gid": all.Groups, "Groups": all.Groups} {
			for _, word := range status.Words(key) {
				id, _ := strconv.Atoi(word) // the kernel writes numbers
				ids[id] = true
			}
		}
	}
	return all
}

// clues collects the paths and names in the tree's commands, variables, unit and settings.
func (u VolumeUser) clues(ctx context.Context) (c volumes.LinkClues, err error) {
	units, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return c, err
	}
	defer units.Close()
	unit, err := units.Describe(ctx, u.Unit)
	if err != nil {
		return c, err
	}
	args := slices.Concat(u.Spec.Command, slices.Concat(unit.Commands...), slices.Concat(unit.Stops...))
	words := slices.Concat(u.Spec.Env, unit.Variables, unit.Dirs)
	dirs := []string{u.Spec.Dir, unit.Dir}
	var programs []string
	for _, pid := range u.Pids {
		line, _ := proc.Head(pid, "cmdline") // it may have ended
		variables, _ := proc.Head(pid, "environ")
		cwd, _ := os.Readlink(proc.Path(pid, "cwd"))
		args = append(args, strings.Split(string(line), "\x00")...)
		words = append(words, strings.Split(string(variables), "\x00")...)
		programs = append(programs, proc.Status(pid).First("Name"))
		dirs = append(dirs, cwd)
	}
	template, _, _ := strings.Cut(strings.TrimSuffix(u.Unit, ".service"), "@")
	c.Names = append(volumes.NamesOf(programs), u.Spec.Name, template)
	c.Dirs = slices.DeleteFunc(distinct(dirs), func(dir string) bool { return startfiles.ApplicationDir(dir) == "" })

	named := slices.DeleteFunc(pathsIn(args), func(path string) bool { return !isSmallText(path) })
	etc := startfiles.ConfigHost{Moves: func(string) bool { return false }} // a volume's settings name paths too
	settings := etc.Roots(startfiles.ConfigProgram{Names: append(volumes.NamesOf(programs), u.Unit), Args: named})
	for _, file := range distinct(slices.Concat(settings, named, unit.LocalPaths(), unit.VariableFiles)) {
		words = slices.AppendSeq(words, etc.Settings(file))
	}
	c.Paths = pathsIn(slices.Concat(args, words, dirs))
	return c, nil
}

func distinct(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

// pathsIn returns the absolute paths in arguments, variables or lines. A whole word or value may have spaces.
func pathsIn(words []string) (paths []string) {
	for _, word := range distinct(words) {
		paths = append(paths, startfiles.Named(word)...)
		if _, value, _ := strings.Cut(word, "="); filepath.IsAbs(value) {
			paths = append(paths, value)
		} else if filepath.IsAbs(word) {
			paths = append(paths, word)
		}
	}
	return distinct(paths)
}

// isSmallText reports whether a file may be a script or settings.
func isSmallText(path string) bool {
	const maxBytes = 256 << 10
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() > 0 && info.Size() <= maxBytes && !startfiles.IsPackaged(path)
}

// CheckAccess refuses a workload whose volumes, or whose processes, would be open to more users on this host than on the
// one that from describes. skip selects volumes whose parents come with another workload.
func CheckAccess(s workload.Spec, from workerapi.VolumeAccess, skip func(volume string) bool) error {
	here := volumes.AccessHere()
	for _, v := range s.Volumes {
		if v.Shared || volumes.IsInner(v, s.Volumes) || skip(v.Host) {
			continue
		}
		if err := here.CheckParents(from, v.Host, OpensByPath(s, v)); err != nil {
			return err
		}
	}
	return here.CheckOwners(from)
}

// OpensByPath reports whether a workload opens a volume by its host path, and not through a mount that root makes.
func OpensByPath(s workload.Spec, v workload.Volume) bool {
	return !s.Traits().OwnRoot && v.Host == v.Inside
}

// MakeParents makes the missing directories above a path as they are on the host that from describes, and notes them in p.
func MakeParents(p *records.Place, path string, from workerapi.VolumeAccess) error {
	var failed error
	err := volumes.MakeAll(filepath.Dir(path), 0o700, func(made string) {
		p.Made = append(p.Made, made)
		dir, err := volumes.OpenMade(made)
		if err == nil {
			err = cmp.Or(volumes.ApplyAccess(dir, volumes.AccessHere().ForParent(from, made)), dir.Close())
		}
		failed = cmp.Or(failed, errs.Wrap(err, "give %s its owner, mode and ACLs", made))
	})
	return errs.WrapAs(errs.Failed, cmp.Or(err, failed), "make the directories above %s", path)
}

// MakeVolumeParents is MakeParents for the volumes of p that are about to be received.
func MakeVolumeParents(p *records.Place, from workerapi.VolumeAccess) error {
	for _, v := range p.Volumes {
		if v.Shared || v.Inner {
			continue
		}
		if err := MakeParents(p, v.Host, from); err != nil {
			return err
		}
	}
	return nil
}
