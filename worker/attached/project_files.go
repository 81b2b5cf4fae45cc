package attached

import (
	"context"
	"slices"

	"drover/worker/driver/kinds"
	"drover/worker/files/startfiles"
	"drover/worker/records"
)

// readProject adds the files of the compose project to which r's container belongs, if any.
func (s *service) readProject(ctx context.Context, r records.Record) error {
	f, err := kinds.Driver(r.Spec).Inspector.ProjectFiles(ctx, r)
	s.project = f.Project
	s.program.Project = startfiles.Project{Definitions: f.Definitions, Files: slices.Concat(f.Settings, f.Sources), Mounted: f.Mounted, Volumes: f.Volumes}
	return err
}

// projectFiles returns the files that the service shares with the other containers of its project.
func (s service) projectFiles() []string {
	p := s.program.Project
	return slices.Concat(p.Definitions, p.Files, p.Mounted)
}

// wasMadeForVolume reports whether a directory exists only because a volume is arriving below it, as root's and for all to read.
func (c *Controller) wasMadeForVolume(dir string) bool {
	return slices.ContainsFunc(c.here.Store.All(), func(r records.Record) bool { return r.State == records.Reserved && slices.Contains(r.Place.Made, dir) })
}
