package record

import "drover/coordinator/api"

// DefaultBackupsFormat is the first format in which backups are made unless an admin has ended them.
const DefaultBackupsFormat = 10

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
	s.NoBackups = b.Schedule == nil && s.FormatNow() >= DefaultBackupsFormat
	return nil
}
