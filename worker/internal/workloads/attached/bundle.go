package attached

import (
	"slices"
	"time"

	"drover/worker/internal/files/startfiles"
)

// bundle reads the start files of a workload and of its jobs.
func (c *Controller) bundle(s *state, v survey) Bundle {
	programs, h := []startfiles.Program{v.program}, c.files(v.spec.Volumes...)
	for _, j := range v.follow {
		programs = append(programs, j.Program)
	}
	b := Bundle{Read: time.Now().UTC(), Unit: v.Unit, Project: v.project, Jobs: slices.Clone(s.Jobs), Files: h.Read(h.Find(programs...))}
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
