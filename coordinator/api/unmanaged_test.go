package api

import (
	"testing"

	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestAPatternNamesServices(t *testing.T) {
	const unit, program, container = workerapi.ServiceUnit, workerapi.ServiceProgram, workerapi.ServiceContainer
	for _, c := range []struct {
		pattern, name string
		kind          workerapi.ServiceKind
		want          bool
	}{
		{"cron", "cron.service", unit, true},
		{"cron", "cronjobs.service", unit, false},
		{"cron", "podman:cron", container, false},
		{"podman", "podman:web", container, false},
		{"podman:*", "podman:web", container, true},
		{"python3", "python3:8000", program, true},
		{"python3:80", "python3:8000", program, false},
		{`a\x2db.service`, `a\x2db.service`, unit, true},
		{"*", "a/b:80", program, true},
	} {
		if got := MatchesService([]string{c.pattern}, workerapi.Service{Name: c.name, Kind: c.kind}); got != c.want {
			t.Errorf("%s matches %s: %t", c.pattern, c.name, got)
		}
	}
}

func TestOnlyWhatNobodyHasAgreedToLoseIsAReason(t *testing.T) {
	for _, c := range []struct {
		u    Unmanaged
		code string
		kind errs.Kind
	}{
		{Unmanaged{Services: []Service{{Own: true}, {Kept: true}}}, "", 0},
		{Unmanaged{Services: []Service{{}}}, reason.ServicesUnmanaged, 0},
		{Unmanaged{Services: []Service{{}}, Refuses: true}, reason.ServicesUnmanaged, errs.Refused},
		{Unmanaged{Unknown: "it is silent", Refuses: true}, reason.ServicesUnknown, errs.Unavailable},
	} {
		err := RefuseUnmanaged([]Unmanaged{c.u})
		if c.u.Reason().Code != c.code || (err == nil) != (c.kind == 0) || err != nil && errs.KindOf(err) != c.kind {
			t.Errorf("%+v has the reason %+v, and the error %v", c.u, c.u.Reason(), err)
		}
	}
}
