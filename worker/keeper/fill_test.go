package keeper

import (
	"strings"
	"testing"

	"drover/engine/filler"
	"drover/internal/errs"
)

func TestAFillersErrorIsQuoted(t *testing.T) {
	dir := Dir(t.TempDir())
	f, note, err := beginFilling(dir, filler.Config{}, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer note.dir.Close()
	defer note.lock.Close()
	defer f.Close()
	if _, err := ReadFilling(dir); err != nil {
		t.Fatal(err)
	}
	f.Dismiss()
	_, why := f.Fill(t.Context(), nil)
	note.progress(1<<20, 8<<20) // a late report keeps the error
	_, err = ReadFilling(dir)
	if errs.KindOf(err) != errs.Failed || !strings.HasSuffix(err.Error(), "no restore was started") || errs.NextOf(err) != "" {
		t.Errorf("the filler failed with %v, and its reader hears %v", why, err)
	}
}
