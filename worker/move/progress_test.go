package move_test

import (
	"testing"

	"drover/engine/image"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/move"
)

func TestTheFirstRoundSaysHowMuchIsLeft(t *testing.T) {
	const pages = 4096
	p := newPair(t)
	p.opts.Compression, p.opts.Bandwidth = "none", 8<<20
	p.tree.Write(image.Space{Kind: image.Process, ID: 7}, 0x1000000, pages)
	for _, side := range []struct {
		role   migration.Role
		worker *move.Registry
	}{{migration.Target, p.target}, {migration.Source, p.source}} {
		req := p.request(side.role)
		req.Inventory.RSS = 2 * pages * image.PageSize // an estimate
		if _, err := side.worker.Open(t.Context(), req); err != nil {
			t.Fatal(err)
		}
	}
	p.until(p.source, func(s workerapi.SessionState) bool {
		at := s.Progress
		return at.Round == 1 && len(at.Rounds) == 0 && at.PagesTotal > 0 && at.PagesLeft < at.PagesTotal && at.TimeLeft > 0
	})
	p.decide(p.source, migration.Abort)
	p.decide(p.target, migration.Abort)
	p.livesOnlyOn("alpha")
}
