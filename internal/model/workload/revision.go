package workload

// WithSettingsOf returns s with the revision of o, and with the settings of o that can change while a tree runs. It
// returns s unchanged if o has another Kind or Find.
func (s Spec) WithSettingsOf(o Spec) Spec {
	if s.Kind != o.Kind || s.Find != o.Find {
		return s
	}
	s.Revision, s.Restart, s.Limits, s.FindVolumes, s.Jobs = o.Revision, o.Restart, o.Limits, o.FindVolumes, o.Jobs
	s.Accepted = o.Accepted
	if s.ResetConnections, s.Fallback = o.ResetConnections, o.Fallback; s.Network != "" {
		s.Publish = o.Publish
	}
	return s
}

// Revised returns the spec of a tree with the settings of recorded, if recorded is a later revision. A tree that comes
// from a restore point or a checkpoint has the spec of that instant.
func (s Spec) Revised(recorded Spec) Spec {
	if recorded.Revision <= s.Revision {
		return s
	}
	return s.WithSettingsOf(recorded)
}

// Same reports whether two specs are equal, apart from what their hosts have found or looked up.
func (s Spec) Same(o Spec) bool {
	return s.WithFound(nil).Unresolved().Equal(o.WithFound(nil).Unresolved())
}
