package record

import "drover/coordinator/api"

// BackupsByDefault reports whether backups are to be made without a schedule.
func BackupsByDefault(s *State) bool { return !s.NoBackups && s.backsUpByDefault() }

// BackupsSet sets the schedule of the record's backups. nil ends it.
type BackupsSet struct {
	Schedule *api.BackupSchedule `json:"schedule,omitempty"`
}

func (BackupsSet) kind() Type      { return TypeBackupsSet }
func (BackupsSet) subject() string { return "" }

func (b BackupsSet) apply(s *State, _ meta) error {
	if b.Schedule != nil {
		if err := b.Schedule.Check(); err != nil {
			return err
		}
		for _, host := range b.Schedule.To {
			if _, ok := s.Hosts[host]; !ok {
				return unknown("host", host)
			}
		}
	}
	s.Backups = b.Schedule
	s.NoBackups = b.Schedule == nil && s.backsUpByDefault()
	return nil
}
