package record

import "drover/coordinator/api"

// defaultBackupsFormat is the first format in which backups are made unless an admin has ended them.
const defaultBackupsFormat = 10

// BackupsByDefault reports whether backups are to be made without a schedule.
func BackupsByDefault(s *State) bool { return !s.NoBackups && s.FormatNow() >= defaultBackupsFormat }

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
	s.NoBackups = b.Schedule == nil && s.FormatNow() >= defaultBackupsFormat
	return nil
}
