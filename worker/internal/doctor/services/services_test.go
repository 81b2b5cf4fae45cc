package services

import (
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
	"drover/worker/internal/supervisor"
)

func TestOneCommandSetsAllThatAUnitNeedsAndOverwritesNothing(t *testing.T) {
	ring := []base.Owner{{What: "io_uring"}}
	for _, c := range []struct {
		unit       string
		undumpable []base.Owner
		watch      supervisor.Watch
		want       string // "" if there is no such finding
	}{
		{"web", nil, supervisor.Watch{}, ""},
		{"", ring, supervisor.Watch{}, ""},
		{"web", ring, supervisor.Watch{Sandbox: []string{"PrivateTmp=no"}}, "PrivateTmp=no 'SystemCallFilter=~io_uring_setup:ENOSYS' >>"},
		{"mariadb", ring, supervisor.Watch{}, "Environment=MYSQLD_OPTS="},
		{"mariadb", ring, supervisor.Watch{Variables: []string{"MYSQLD_OPTS"}}, "to the unit's MYSQLD_OPTS"},
		{"postgresql@17-main", nil, supervisor.Watch{}, ""},
	} {
		c.watch.Service = supervisor.Systemd(c.unit)
		f := &base.Findings{}
		checkRemedies(f, remedies(&base.Tree{Inv: workerapi.Inventory{OwnMountNS: true}}, c.undumpable, c.watch), c.watch.Service)
		if got, ok := find(f.List, "unit", workerapi.NoGo); ok != (c.want != "") || !strings.Contains(got.Mend, c.want) {
			t.Errorf("%+v: %+v", c.watch, f.List)
		}
	}
}

func TestATargetWhoseUnitConfinesOtherwiseIsAFinding(t *testing.T) {
	source := []string{"PrivateTmp=yes", "NoNewPrivileges="}
	for _, c := range []struct {
		placeholder bool
		target      []string
		want        string
		says        string
	}{
		{true, source, workerapi.Go, "same sandbox"},
		{true, source[1:], workerapi.NoGo, "PrivateTmp=yes only on alpha"},
		{true, append([]string{"ProtectHome=yes"}, source...), workerapi.NoGo, "ProtectHome=yes only on beta"},
		{true, source[:1], workerapi.Go, "lacks NoNewPrivileges="},
		{false, nil, workerapi.Go, "less confined"},
	} {
		inv := workerapi.Inventory{Host: "alpha", Unit: "web.service", Format: 6, Hardening: source}
		inv.Options.Seated = c.placeholder
		f := &base.Findings{Host: "beta"}
		CheckHardening(f, inv, supervisor.Offer{Cgroup: "/system.slice/web.service", Hardening: strings.Join(c.target, "\n")})
		if got, ok := find(f.List, "hardening", c.want); !ok || len(f.List) != 1 || !strings.Contains(got.Detail, c.says) {
			t.Errorf("%+v: %+v", c, f.List)
		}
	}
}

func TestTheDoctorTellsWhoWouldStartATreeAgain(t *testing.T) {
	redis := supervisor.Service{Manager: "systemd", Name: "redis.service"}
	for _, c := range []struct {
		what    string
		watch   supervisor.Watch
		refused error
		verdict string
		says    []string
	}{
		{"a service", supervisor.Watch{Service: redis}, nil, workerapi.Go, []string{"systemd's redis.service", "Restart="}},
		{"one with a follower", supervisor.Watch{Service: redis, Starts: []string{"next.service"}}, nil, workerapi.Go, []string{"next.service", "mask"}},
		{"a parent that lives", supervisor.Watch{Parent: "super", ParentPid: 7}, nil, workerapi.NoGo, []string{"process 7 (super)", "adopt that process"}},
		{"another manager", supervisor.Watch{}, errs.New(errs.Refused, "runit looks after it").WithNext("sv down X"), workerapi.NoGo, []string{"runit", "sv down X"}},
	} {
		f := &base.Findings{Host: "alpha"}
		checkManager(f, c.watch, c.refused)
		if len(f.List) == 0 {
			t.Errorf("%s: nothing is said", c.what)
			continue
		}
		last := f.List[len(f.List)-1]
		for _, words := range c.says {
			if last.Check != "service manager" || last.Verdict != c.verdict || !strings.Contains(last.Detail+last.Mend, words) {
				t.Errorf("%s: %+v, want %s and %q", c.what, last, c.verdict, words)
			}
		}
	}
	f := &base.Findings{Host: "alpha"}
	if checkManager(f, supervisor.Watch{}, nil); len(f.List) != 0 {
		t.Errorf("of a tree that nobody looks after: %+v", f.List)
	}
}

func TestTheTargetsServiceManagerIsAskedForTheService(t *testing.T) {
	for _, c := range []struct {
		unit    string
		offer   supervisor.Offer
		verdict string
		grade   string
		says    string
	}{
		{"redis.service", supervisor.Offer{Cgroup: "/system.slice/redis.service"}, workerapi.Go, "", "takes the service over as redis.service"},
		{"redis.service", supervisor.Offer{Cgroup: "/system.slice/redis.service", Off: true}, workerapi.Go, workerapi.Warning, "systemctl enable redis.service"},
		{"redis.service", supervisor.Offer{}, workerapi.Go, workerapi.Warning, "install the service here"},
		{"redis.service", supervisor.Offer{Cgroup: "/system.slice/redis.service", Runs: true}, workerapi.NoGo, "", "systemctl stop redis.service"},
	} {
		f := &base.Findings{Host: "beta"}
		CheckUnit(f, workerapi.Inventory{Host: "alpha", Unit: c.unit}, c.offer)
		if len(f.List) != 1 || f.List[0].Verdict != c.verdict || f.List[0].Grade != c.grade || !strings.Contains(f.List[0].Detail+f.List[0].Mend, c.says) {
			t.Errorf("%+v: %+v", c.offer, f.List)
		}
	}
	f := &base.Findings{}
	if CheckUnit(f, workerapi.Inventory{}, supervisor.Offer{}); len(f.List) != 0 {
		t.Errorf("of a tree that is no service: %+v", f.List)
	}
}

// find is the first finding of that check and verdict.
func find(list []workerapi.Finding, check, verdict string) (workerapi.Finding, bool) {
	i := slices.IndexFunc(list, func(f workerapi.Finding) bool { return f.Check == check && f.Verdict == verdict })
	if i < 0 {
		return workerapi.Finding{}, false
	}
	return list[i], true
}

func TestAUnitThatRestartsDoesNotLeaveAHostThatCannotDisarmIt(t *testing.T) {
	inv := workerapi.Inventory{Host: "alpha"}
	inv.Spec.Find.Unit = "redis.service"
	for _, restarts := range []bool{true, false} {
		f := &base.Findings{}
		CheckUnit(f, inv, supervisor.Offer{Restarts: restarts})
		if len(f.List) != 1 || (f.List[0].Verdict == workerapi.NoGo) != restarts || !strings.Contains(f.List[0].Detail, "second copy") {
			t.Errorf("with a restart policy %t: %+v", restarts, f.List)
		}
	}
}
