package snapshot

import (
	"testing"

	"drover/worker/files"
	"drover/worker/records"
	"drover/worker/resources"
)

func TestAnUndoneStartRemovesOnlyTheDirectoriesThatItHasMade(t *testing.T) {
	stored, err := records.OpenStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	h := &resources.Host{Store: stored, Asides: resources.NewAsides(stored.Dir()), Peers: &resources.Peers{}}
	earlier, fresh := t.TempDir(), t.TempDir()
	before := records.Record{Place: records.Place{Made: []string{earlier}}}
	r := records.Record{Place: records.Place{Made: []string{earlier, fresh}}, Restoring: &records.Restoring{Before: before}}
	if err := TakeFilesBack(h, r); err != nil {
		t.Fatal(err)
	}
	if !files.Exists(earlier) || files.Exists(fresh) {
		t.Errorf("the earlier tree's directory exists: %t; its own: %t", files.Exists(earlier), files.Exists(fresh))
	}
}
