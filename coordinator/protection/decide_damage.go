package protection

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// intact returns the points that are not known to be damaged, of a list that begins with the wanted one. It fails if that
// has no intact copy: only a person may choose an older point, so the error names one.
func intact(w record.Workload, points []api.Point, o api.RecoverOptions) ([]api.Point, error) {
	wanted := points[0]
	usable := slices.DeleteFunc(slices.Clone(points), func(p api.Point) bool { return p.Damage != "" })
	if len(usable) > 0 && usable[0].Compare(wanted.Point) == 0 {
		return usable, nil
	}
	err := errs.New(errs.Refused, "the restore point of %s from %s has no intact copy; on %s: %s",
		w.Name, wanted.Time.UTC().Format(time.RFC3339), wanted.Host, wanted.Damage)
	if len(usable) == 0 {
		return nil, err.WithNext("no older one is intact; if the disk has been repaired: drover points verify %s", w.Name)
	}
	command := "drover recover " + w.Name + " --point " + usable[0].Time.UTC().Format(time.RFC3339Nano)
	if o.FilesOnly {
		command += " --files-only"
	}
	if o.Off != "" {
		command += " --off " + o.Off + " --reason " + workload.ShellWord(o.Reason)
	}
	return nil, err.WithNext("%s has an older one: %s", usable[0].Host, command)
}
