package service

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"drover/internal/model/workload"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
	"drover/worker/resources"
)

func TestAServiceThatWasGivenUpIsNotRearmed(t *testing.T) {
	for _, givenUp := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			store, err := records.OpenStore(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			here := &resources.Host{Store: store, Drill: true} // waits for no next tree
			reg := newRegistry(here)
			defer reg.Close()
			fo := &Follower{Here: here, Log: slog.New(slog.DiscardHandler), Registry: reg, Services: &managerController{Here: here, Registry: reg}}

			// Its pin has expired, so rearming only takes the mark away.
			r := records.Record{Spec: workload.Spec{Name: "db"}, State: workload.Lost}
			r.Service = records.Service{Service: supervisor.Service{Manager: "none", Name: "db"}, Disarmed: true, Returns: true, Pinned: true}
			if givenUp {
				r.Stopping = records.Relinquished
			}
			if err := store.Put(r); err != nil {
				t.Fatal(err)
			}
			fo.Supervise(reg.Entry("db"))
			synctest.Wait()
			if rearmed := !store.Get("db").Service.Returns; rearmed == givenUp {
				t.Errorf("given up: %t; rearmed: %t", givenUp, rearmed)
			}
		})
	}
}
