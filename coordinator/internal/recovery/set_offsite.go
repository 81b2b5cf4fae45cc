package recovery

import (
	"context"
	"slices"

	"drover/coordinator/api"
)

// atOneInstant returns the members with points of one instant, if an off-site point differs from the others and an earlier
// instant is complete. Each member's points are uploaded by themselves, so the newest may lack its companions.
func (rc *Recovery) atOneInstant(ctx context.Context, all []member, o api.RecoverOptions) []member {
	const mostSteps = 4
	isOffsite := func(m member) bool { return m.point.Offsite != "" }
	isApart := func(m member) bool { return !slices.Contains(all[0].point.With, m.Name) }
	if !slices.ContainsFunc(all, isOffsite) || slices.ContainsFunc(all[1:], isApart) {
		return all
	}
	earlier := slices.Clone(all)
	for range mostSteps {
		o.Point = slices.MinFunc(earlier, func(a, b member) int { return a.point.Time.Compare(b.point.Time) }).point.Time
		isWhole := true
		for i, m := range earlier {
			if !m.point.Time.Equal(o.Point) {
				point, err := rc.chooseAnywhere(ctx, m.Workload, o)
				if err != nil {
					return all
				}
				earlier[i].point, isWhole = point, isWhole && point.Time.Equal(o.Point)
			}
		}
		if isWhole {
			return earlier
		}
	}
	return all
}
