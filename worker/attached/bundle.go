package attached

import (
	"slices"
	"time"

	"drover/worker/files/startfiles"
)

// bundle reads the start files of a workload and of its jobs.
func (c *Controller) bundle(s *state, v survey) Bundle {
	programs, h := []startfiles.Program{v.program}, c.files(v.spec.Volumes...)
	for _, j := range v.follow {
		programs = append(programs, j.Program)
	}
	programs[0].Variables = v.spec.Env
	b := Bundle{Read: time.Now().UTC(), Unit: v.Unit, Project: v.project, Jobs: slices.Clone(s.Jobs), Files: c.readStartFiles(h, v, h.Find(programs...))}
	for i, root := range b.Files.Roots {
		if !v.spec.FindVolumes {
			b.Files.Roots[i] = root.Outline()
			b.Files.Roots[i].Stays = "the service has --no-find-volumes"
		}
	}
	// This host's version of what is not settled must not replace the right one elsewhere.
	b.Files.Roots = slices.DeleteFunc(b.Files.Roots, func(root startfiles.Root) bool { return startfiles.Within(s.Differs.Paths(), root.Path) })
	b.Files.Roots = append(b.Files.Roots, s.unsettled(v.spec)...)
	b.HasUnit = b.Files.Lists(v.unitFile)
	return b
}

// readStartFiles reads those start files that need more than a copy: units, and the files of a compose project. It passes the
// paths of the others to OnStartFiles.
func (c *Controller) readStartFiles(h startfiles.Host, v survey, paths startfiles.Paths) startfiles.Set {
	if !v.spec.FindVolumes || c.OnStartFiles == nil {
		return h.Read(paths)
	}
	all := slices.Clone(paths.Roots)
	paths.Roots = slices.DeleteFunc(paths.Roots, func(at string) bool { return v.project == "" && !startfiles.IsUnitFile(at) })
	set := h.Read(paths)
	set.Roots = slices.DeleteFunc(set.Roots, func(root startfiles.Root) bool { return root.Summed })
	carried := set.Paths()
	for _, root := range set.Roots {
		if root.Retires {
			carried = append(carried, startfiles.Retired(root.Path))
		}
	}
	c.OnStartFiles(v.spec.Name, slices.DeleteFunc(all, func(at string) bool { return slices.Contains(carried, at) }), paths.Named, carried)
	return set
}
