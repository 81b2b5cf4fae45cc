package networks

import (
	"strings"
	"testing"

	"drover/internal/model/reason"
	"drover/internal/model/routes"
)

func TestWhatPassesThroughAHostIsNamed(t *testing.T) {
	all := reasonsOf("alpha", []routes.Transit{
		{Workload: "db", Incoming: map[uint16]int{5432: 12, 80: 1}, Outgoing: 2},
		{Workload: "web", Enters: true},
	})
	if len(all) != 2 || all[0].Code != reason.ConnectionsPass || all[1].Code != reason.AddressUnsettled {
		t.Fatalf("%+v", all)
	}
	if !strings.Contains(all[0].Text, "15 connections of db") || !strings.Contains(all[0].Text, "1 to port 80, 12 to port 5432, 2 outgoing") {
		t.Errorf("the connections are not counted: %s", all[0].Text)
	}
}
