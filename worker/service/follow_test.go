package service

import (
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
			h := bareHost(t, here)

			// Its pin has expired, so rearming only takes the mark away.
			r := records.Record{Spec: workload.Spec{Name: "db"}, State: workload.Lost}
			r.Service = records.Service{Service: supervisor.Service{Manager: "none", Name: "db"}, Disarmed: true, Returns: true, Pinned: true}
			if givenUp {
				r.Stopping = records.Relinquished
			}
			if err := store.Put(r); err != nil {
				t.Fatal(err)
			}
			h.service("db").supervise()
			synctest.Wait()
			if rearmed := !store.Get("db").Service.Returns; rearmed == givenUp {
				t.Errorf("given up: %t; rearmed: %t", givenUp, rearmed)
			}
		})
	}
}
