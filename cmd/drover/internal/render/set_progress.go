package render

import (
	"fmt"
	"slices"
	"strings"

	"drover/coordinator/api"
)

// SetProgress is a migration under way, with the other members of its set. Its JSON is that of the one migration.
type SetProgress struct {
	MigrationProgress
	Others []api.Migration `json:"-"`
}

// others says how much each of the other members has left to copy.
func (v SetProgress) others() (texts []string) {
	for _, m := range v.Others {
		if p := m.Progress; p.PagesTotal > 0 {
			text := fmt.Sprintf("  with %s: %s pages left of %s", m.Workload, count(p.PagesLeft), count(p.PagesTotal))
			if p.BlackoutGuess > 0 {
				text += ", pause ~" + Span(p.BlackoutGuess)
			}
			texts = append(texts, text)
		}
	}
	return texts
}

func (v SetProgress) line() string    { return v.MigrationProgress.line() + strings.Join(v.others(), "") }
func (v SetProgress) block() []string { return slices.Concat(v.MigrationProgress.block(), v.others()) }
