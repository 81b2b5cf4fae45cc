package servers

import (
	"strings"
	"testing"

	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
)

func TestAClientIsBarredOnlyFromAServerThatIsElsewhere(t *testing.T) {
	const at = "127.0.0.1:6379"
	db := workerapi.LocalServer{At: at, Workload: "db"}
	unmanaged := workerapi.LocalServer{At: at, Program: "db.service", Host: "alpha"}
	dbAs := func(state workload.State, outlived bool) records.Record {
		return records.Record{Spec: workload.Spec{Name: "db"}, State: state, Outlived: outlived, Service: records.Service{Service: supervisor.Systemd("db")}}
	}
	for name, c := range map[string]struct {
		server   workerapi.LocalServer
		host     string
		other    records.Record
		with     []string
		accepted []string
		isBarred bool
	}{
		"it runs here":               {server: db, other: dbAs(workload.Running, false)},
		"it has ended here":          {server: db, other: dbAs(workload.Exited, false)},
		"it is arriving":             {server: db, other: dbAs(records.Reserved, false)},
		"it is about to arrive":      {server: db, with: []string{"db"}},
		"it has never been here":     {server: db, isBarred: true},
		"it has left":                {server: db, other: dbAs(records.Gone, false), isBarred: true},
		"it has left a fenced copy":  {server: db, other: dbAs(workload.Fenced, false), isBarred: true},
		"it was recovered elsewhere": {server: db, other: dbAs(workload.Lost, true), isBarred: true},
		"any server will do":         {server: db, accepted: []string{"server:" + at}},
		"it is on a bridge":          {server: workerapi.LocalServer{At: "10.88.0.2:6379", Workload: "db"}},
		"it is unmanaged here":       {server: unmanaged, host: "alpha"},
		"it is unmanaged elsewhere":  {server: unmanaged, host: "beta", isBarred: true},
		"it was adopted, and came":   {server: unmanaged, host: "beta", other: dbAs(workload.Running, false)},
	} {
		client := records.Record{Spec: workload.Spec{Name: "app", Accepted: c.accepted}, State: workload.Running}
		all := []records.Record{client}
		if c.other.State != "" {
			all = append(all, c.other)
		}
		if got := barred(client, []workerapi.LocalServer{c.server}, c.with, all, c.host); (len(got) > 0) != c.isBarred {
			t.Errorf("%s: barred are %v", name, got)
		}
	}
}

func TestHealthSaysIfAKernelCannotBarAClient(t *testing.T) {
	for at, isBarred := range map[string]bool{"127.0.0.1:6379": true, "/run/db.sock": false} {
		p := problemOf(workload.Spec{Name: "app"}, workerapi.LocalServer{At: at, Workload: "db"}, false)
		if p.Code != reason.ServerElsewhere || strings.Contains(p.Text, "are refused") != isBarred {
			t.Errorf("of %s it says %+v", at, p)
		}
	}
}
