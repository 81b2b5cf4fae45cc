package workload

import (
	"path"
	"slices"
	"strings"
	"unicode"

	"drover/internal/errs"
)

// JobStays ends an entry of Spec.Jobs that does not follow the workload.
const JobStays = ":stay"

// JobNames returns the names of the jobs that the user has attached, and of those that are to stay on their host.
func (s Spec) JobNames() (attached, staying []string) {
	for _, entry := range s.Jobs {
		if name, stays := strings.CutSuffix(entry, JobStays); stays {
			staying = append(staying, name)
		} else {
			attached = append(attached, name)
		}
	}
	return attached, staying
}

// WithJobs returns the spec with these entries of Jobs, in place of any for the same names.
func (s Spec) WithJobs(entries []string) Spec {
	s.Jobs = slices.Clone(s.Jobs)
	for _, entry := range entries {
		same := func(old string) bool { return strings.TrimSuffix(old, JobStays) == strings.TrimSuffix(entry, JobStays) }
		if i := slices.IndexFunc(s.Jobs, same); i >= 0 {
			s.Jobs[i] = entry
		} else {
			s.Jobs = append(s.Jobs, entry)
		}
	}
	return s
}

func (s Spec) checkJobs() error {
	kinds := []string{".timer", ".socket", ".path"}
	if manager, _ := s.Container(); manager == Docker { // the unit of a compose project
		kinds = append(kinds, ".service")
	}
	for _, name := range slices.Concat(s.JobNames()) {
		isUnit := slices.Contains(kinds, path.Ext(name)) && len(name) < 256 && name[0] != '.' &&
			!strings.ContainsFunc(name, func(r rune) bool {
				return r > unicode.MaxASCII || !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(`:-_.\@`, r)
			}) && !strings.Contains(name, "@.")
		file, text, hasText := strings.Cut(name, "#")
		isCron := (file == "/etc/crontab" || strings.HasPrefix(path.Dir(file), "/etc/cron.") || path.Dir(file) == "/var/spool/cron/crontabs") &&
			path.Clean(file) == file && (!hasText || strings.TrimSpace(text) != "") && !strings.ContainsFunc(name, unicode.IsControl)
		if !isUnit && !isCron {
			return errs.New(errs.Invalid, "service %s: %.80q names no job", s.Name, name).
				WithNext("name a timer, socket or path unit, such as backup.timer, or a file of cron, such as /etc/cron.d/backup; only :stay may follow")
		}
	}
	return nil
}
