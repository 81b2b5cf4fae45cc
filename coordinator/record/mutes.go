package record

import (
	"maps"
	"time"

	"drover/coordinator/api"
)

// Mute excludes known problems with one code from the cluster's health status.
type Mute struct {
	api.Mute
	Extent map[string]int `json:"extent"` // how bad each subject's problems were
	Index  uint64         `json:"index"`  // of the command that set it
}

// Holds reports whether the mute has not expired and no subject has become worse.
func (m Mute) Holds(extent map[string]int, now time.Time) bool {
	for subject, bad := range extent {
		if bad > m.Extent[subject] {
			return false
		}
	}
	return now.Before(m.Until)
}

// MuteSet mutes a code, in place of an earlier mute.
type MuteSet struct {
	Code   string         `json:"code"`
	For    time.Duration  `json:"for_ns"`
	Extent map[string]int `json:"extent"`
}

func (MuteSet) kind() Type        { return TypeMuteSet }
func (m MuteSet) subject() string { return m.Code }

func (m MuteSet) apply(s *State, c meta) error {
	if err := (api.MuteRequest{Code: m.Code, For: m.For}).Check(); err != nil {
		return err
	}
	s.putMute(m.Code, Mute{api.Mute{By: c.by, Since: c.time, Until: c.time.Add(m.For)}, m.Extent, c.index})
	return nil
}

// MuteEnd ends a mute for some subjects, or for all if it names none.
type MuteEnd struct {
	Code     string   `json:"code"`
	Index    uint64   `json:"index"` // of the mute that it expects
	Subjects []string `json:"subjects,omitempty"`
}

func (MuteEnd) kind() Type        { return TypeMuteEnd }
func (m MuteEnd) subject() string { return m.Code }

func (m MuteEnd) apply(s *State, _ meta) error {
	mute, ok := s.Mutes[m.Code]
	if ok && mute.Index != m.Index {
		return conflict("%s has muted %s again meanwhile", mute.By, m.Code).WithNext("drover health")
	}
	if mute.Extent = maps.Clone(mute.Extent); len(m.Subjects) == 0 {
		mute.Extent = nil
	}
	for _, subject := range m.Subjects {
		delete(mute.Extent, subject)
	}
	s.putMute(m.Code, mute)
	return nil
}

// putMute replaces the mute of a code. A mute without subjects is removed.
func (s *State) putMute(code string, m Mute) {
	mutes := map[string]Mute{}
	maps.Copy(mutes, s.Mutes)
	if mutes[code] = m; len(m.Extent) == 0 {
		delete(mutes, code)
	}
	if s.Mutes = mutes; len(mutes) == 0 {
		s.Mutes = nil
	}
}
