package record

import (
	"slices"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// A live move that may fall back to a cold one has its request in the record. Its rollback makes a repeat due, for all
// members of its set, and whichever coordinator leads then settles that: by an Admit that names it, or by NoRepeat. The
// verdict does not decide more, because in a set the first member to report a failure need not be its cause.

// IsOver reports whether the migration has ended, and will not change any more.
func (m Migration) IsOver() bool { return m.Phase.Final() && !m.Repeat.Due }

// mayBeRepeated reports whether t rolls migrations back for a cause that a cold move may avoid, and one of them allows that.
func (t Step) mayBeRepeated(moves []Migration) bool {
	causes := []string{reason.HostFailed, reason.CutOverTooLong, reason.NeverRan, reason.KilledOnTarget, reason.FailedOnTarget}
	return slices.Contains(causes, t.Code) && !t.Alone && slices.ContainsFunc(moves, func(m Migration) bool { return m.Request != nil })
}

func (s *State) setRepeat(id migration.ID, r api.Repeat) {
	m := s.Migrations[id]
	m.Repeat = r
	s.Migrations[id] = m
}

// NoRepeat gives up the repeat of a migration and of the other members of its set, where it is still due.
type NoRepeat struct {
	Migration migration.ID `json:"migration"`
	Refused   string       `json:"refused,omitempty"` // "" if none was tried
}

func (NoRepeat) kind() Type        { return TypeNoRepeat }
func (n NoRepeat) subject() string { return string(n.Migration) }

func (n NoRepeat) apply(s *State, _ meta) error {
	m := s.Migrations[n.Migration]
	due := slices.DeleteFunc(append([]migration.ID{n.Migration}, m.With...), func(id migration.ID) bool { return !s.Migrations[id].Repeat.Due })
	if len(due) == 0 {
		return conflict("migration %s is not to be repeated", n.Migration)
	}
	for _, id := range due {
		s.setRepeat(id, api.Repeat{Refused: n.Refused})
	}
	return nil
}
