package service

import (
	"strings"
	"testing"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
	"drover/worker/resources"
)

func TestASourceDoesNotLeaveWhileItsServiceCannotBeDisarmed(t *testing.T) {
	store, err := records.OpenStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	here := &resources.Host{Store: store}
	h := bareHost(t, here)
	r := records.Record{Spec: workload.Spec{Name: "db"}, State: workload.Migrating, Migration: "m", Role: migration.Source}
	r.Service.Service = supervisor.Service{Manager: "none", Name: "db"} // each call of this manager fails
	if err := store.Put(r); err != nil {
		t.Fatal(err)
	}
	src := &Source{svc: h.service("db"), id: r.Migration, record: r}
	for attempt := 1; attempt <= 2; attempt++ {
		if err := src.Leave(t.Context(), migration.Dead); err == nil || !strings.Contains(err.Error(), "from being started again") {
			t.Fatalf("attempt %d: %v", attempt, err)
		}
		if !store.Get("db").IsSource() {
			t.Fatalf("attempt %d has ended the migration", attempt)
		}
	}
}
