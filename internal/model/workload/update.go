package workload

import (
	"reflect"
	"slices"

	"drover/internal/errs"
)

// Updated returns the spec that a workload has after a user has asked for want. It keeps what hosts have found or
// looked up. restart says that a running tree cannot take the change. Updated fails if want changes what identifies the
// workload, such as its name, kind or root file system.
func (s Spec) Updated(want Spec) (next Spec, restart bool, err error) {
	next = want.WithFound(nil).Unresolved().Addressed(s)
	next.Revision = max(s.Revision, want.Revision)
	if err := next.ValidateStored(); err != nil {
		return s, false, err
	}
	sandboxed := s.Traits().Sandboxed
	for _, fixed := range []struct {
		what    string
		differs bool
	}{
		{"name", next.Name != s.Name}, {"kind", next.Kind != s.Kind}, {"tree", next.Find != s.Find}, {"--rootfs", next.Rootfs != s.Rootfs},
		{"--address", !sandboxed && s.Address != "" && (next.Address != s.Address || next.Link != s.Link || next.Network != s.Network)},
	} {
		if !fixed.differs {
			continue
		}
		way := "drover release " + s.Name + " leaves it running; then adopt it again"
		if sandboxed {
			way = "run it under another name"
		}
		return s, false, errs.New(errs.Conflict, "service %s cannot get another %s", s.Name, fixed.what).WithNext("%s", way)
	}
	if next.Resolved = s.Resolved; next.User == s.Unresolved().User {
		next.User, next.UserName = s.User, s.UserName
	} else if s.Resolved != nil {
		next.Resolved = &Resolved{Image: s.Resolved.Image}
	}
	next.Volumes = slices.Clone(next.Volumes)
	for _, dir := range s.Found() { // keep discovered volumes: their files are on no other host
		if !slices.ContainsFunc(next.Volumes, func(v Volume) bool { return v.Host == dir }) {
			next = next.WithFound(append(next.Found(), dir))
		}
	}
	if s.WithSettingsOf(next).Equal(next) {
		return next, false, next.ValidateStored()
	}
	return next, sandboxed, next.Validate()
}

// Equal reports whether two specs say the same, whatever their revisions.
func (s Spec) Equal(o Spec) bool {
	if !slices.Equal(s.Command, o.Command) || !slices.Equal(s.Env, o.Env) || !slices.Equal(s.Volumes, o.Volumes) || !slices.Equal(s.Publish, o.Publish) {
		return false
	}
	s.Command, s.Env, s.Volumes, s.Publish = o.Command, o.Env, o.Volumes, o.Publish // an empty list is as good as none
	if s.Revision = o.Revision; slices.Equal(s.Jobs, o.Jobs) {
		s.Jobs = o.Jobs
	}
	if slices.Equal(s.Accepted, o.Accepted) {
		s.Accepted = o.Accepted
	}
	return reflect.DeepEqual(s, o)
}
