package released

import (
	"errors"
	"testing"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/session/sessiontest"
	"drover/worker/internal/tree"
)

var (
	_ interface {
		Mirrored
		Asker
		Supplier
		Extensible
		Gated
		SourceContainer
	} = fullSourceView{}
	_ interface {
		Copy
		Teller
		Wanting
		ContainerReservation
	} = fullReservationView{}
)

// modelTrees returns a model host with one acquired tree and one reservation.
func modelTrees(t *testing.T) (*sessiontest.Host, tree.SourceTree, tree.Reservation) {
	t.Helper()
	host := sessiontest.NewWorld().Host("alpha", t.TempDir())
	host.Run("leaving", 1)
	source, err := host.Acquire(t.Context(), "leaving", 1, "m-1")
	if err != nil {
		t.Fatal(err)
	}
	reservation, err := host.Reserve(t.Context(), workerapi.Inventory{Spec: workload.Spec{Name: "coming"}}, 1, "m-2", nil)
	if err != nil {
		t.Fatal(err)
	}
	return host, source, reservation
}

func TestARoundTripThroughTheTreeAdaptersUnwraps(t *testing.T) {
	host, source, reservation := modelTrees(t)
	if LiveHost(HostOf(host)) != tree.Host(host) {
		t.Error("the host stays wrapped")
	}
	embedding := LiveHost(struct{ Host }{HostOf(host)})
	if s, r, err := embedding.Find(t.Context(), "m-1"); s != source || r != nil || err != nil {
		t.Errorf("the source comes back as %T, %T, %v", s, r, err)
	}
	if s, r, err := embedding.Find(t.Context(), "m-2"); s != nil || r != reservation || err != nil {
		t.Errorf("the reservation comes back as %T, %T, %v", s, r, err)
	}
	if foreign := SourceTree(struct{ SourceTree }{SourceOf(source)}); SourceOf(LiveSource(foreign)) != foreign {
		t.Error("a foreign tree stays wrapped")
	}
}

func TestAForeignTreeHasOnlyTheFeaturesThatItImplements(t *testing.T) {
	host, source, reservation := modelTrees(t)
	s := LiveSource(struct{ SourceTree }{SourceOf(source)})
	if s.Files().Features() != (tree.FileFeatures{}) || s.Container() != nil || s.Network().Shut() != nil || s.Paused() {
		t.Error("a plain source has optional features")
	}
	if err := errors.Join(s.Files().AddFound(t.Context(), []string{"/data"}), s.Network().Committed(), s.Network().TakeBack()); err != nil {
		t.Errorf("an optional step is not skipped: %v", err)
	}
	r := liveReservation(struct{ Reservation }{reservationOf(reservation)})
	if r.Files().Features() != (tree.FileFeatures{}) || r.Container() != nil || r.Program() != nil || r.Files().Wanted() != nil {
		t.Error("a plain reservation has optional features")
	}
	if got := LiveSource(struct{ sourceView }{sourceView{source}}).Files().Features(); got != (tree.FileFeatures{Changes: true}) {
		t.Errorf("a Mirrored has the features %+v", got)
	}
	h := LiveHost(struct{ Host }{HostOf(host)})
	if _, err := h.AcquireCold(t.Context(), "leaving", 1, "m-1"); !errors.Is(err, tree.ErrNotCold) {
		t.Errorf("a cold move: %v", err)
	}
	if _, err := h.Reserve(t.Context(), workerapi.Inventory{}, 1, "m-3", &volumes.Common{}); !errors.Is(err, tree.ErrNoCommonVolumes) {
		t.Errorf("common volumes: %v", err)
	}
}
