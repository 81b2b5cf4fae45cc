package shm

import (
	"path/filepath"
	"testing"

	"drover/testenv/release/kept"
	"drover/worker/resources"
)

func TestTheLedgersOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "checkpoints", func(t *testing.T, dir string) {
		h := &resources.Host{RunDir: filepath.Join(dir, "run/drover")}
		l, err := readLedger(h, "sharer")
		if err != nil || len(l.Segments) != 1 || len(l.Files) != 1 {
			t.Errorf("the ledger is %+v: %v", l, err)
		}
		kept.SameAsJSON(t, l, ledgerPath(h, "sharer"))
	})
}
