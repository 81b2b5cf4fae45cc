package main

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

func TestDamageDoesNotHideAHostWhosePointsWereNotRead(t *testing.T) {
	damaged := []api.Point{{Point: workerapi.Point{Damage: "a wrong checksum"}, Host: "beta"}}
	err := verifyError("web", api.Verified{Points: damaged, Unread: []string{"gamma: connection refused"}})
	for _, want := range []string{"has damaged restore points", "gamma: connection refused"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q in it", err, want)
		}
	}
}
