package unit

import (
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
)

func TestOneCommandSetsAllThatAUnitNeedsAndOverwritesNothing(t *testing.T) {
	sandbox := supervisor.Watch{Sandbox: []string{"PrivateTmp=no"}}
	for _, c := range []struct {
		unit  string
		watch supervisor.Watch
		want  string // "" if there is no such finding
	}{
		{"web", supervisor.Watch{}, ""},
		{"", sandbox, ""},
		{"web", sandbox, "'[Service]' PrivateTmp=no >>"},
		{"postgresql@17-main", supervisor.Watch{}, ""},
	} {
		c.watch.Service = supervisor.Systemd(c.unit)
		f := &check.Findings{}
		checkRemedies(f, remedies(&check.Tree{Inv: workerapi.Inventory{OwnMountNS: true}}, c.watch), c.watch.Service)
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
		{true, source[:1], workerapi.NoGo, "lacks NoNewPrivileges="},
		{false, nil, workerapi.NoGo, "less confined"},
	} {
		inv := workerapi.Inventory{Host: "alpha", Unit: "web.service", Hardening: source}
		inv.Options.Seated = c.placeholder
		f := &check.Findings{Host: "beta"}
		dst := TargetCheck{Unit: supervisor.Offer{Cgroup: "/system.slice/web.service", Hardening: strings.Join(c.target, "\n")}}
		dst.CheckHardening(f, inv)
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
		{"a parent that lives", supervisor.Watch{Parent: "super", ParentPid: 7}, nil, workerapi.NoGo, []string{"process 7 (super)", "adopt that process"}},
		{"another manager", supervisor.Watch{}, errs.New(errs.Refused, "runit looks after it").WithNext("sv down X"), workerapi.NoGo, []string{"runit", "sv down X"}},
	} {
		f := &check.Findings{Host: "alpha"}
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
	f := &check.Findings{Host: "alpha"}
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
		{"redis.service", supervisor.Offer{}, workerapi.NoGo, "", "install the service here"},
		{"redis.service", supervisor.Offer{Cgroup: "/system.slice/redis.service", Runs: true}, workerapi.NoGo, "", "systemctl stop redis.service"},
	} {
		f := &check.Findings{Host: "beta"}
		CheckUnit(f, workerapi.Inventory{Host: "alpha", Unit: c.unit}, c.offer)
		if len(f.List) != 1 || f.List[0].Verdict != c.verdict || f.List[0].Grade != c.grade || !strings.Contains(f.List[0].Detail+f.List[0].Mend, c.says) {
			t.Errorf("%+v: %+v", c.offer, f.List)
		}
	}
	f := &check.Findings{}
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

// decisions returns what an operator would have to accept.
func decisions(list []workerapi.Finding) (all []string) {
	for _, f := range list {
		if f.Verdict == workerapi.NoGo {
			all = append(all, f.Decision)
		}
	}
	return all
}

func TestConfinementThatComesWithADropInIsNotLacking(t *testing.T) {
	const dropIns = "/etc/systemd/system/web.service.d"
	inv := workerapi.Inventory{Unit: "web.service", Hardening: []string{"SystemCallFilter="}}
	inv.UnitOutline.SetBy = setBy(inv.Hardening, []manager.UnitFile{
		{Path: dropIns + "/a.conf", Content: []byte("[Service]\nSystemCallFilter = ~@mount\n")},
		{Path: "/etc/default/web", Content: []byte("#SystemCallFilter=\n")},
	})
	for carried, want := range map[string][]string{dropIns: nil, "/etc/default/web": {"confinement:web.service"}} {
		f, dst := &check.Findings{}, TargetCheck{Unit: supervisor.Offer{Cgroup: "/system.slice/web.service"}}
		dst.Expect(inv, []string{carried})
		if dst.CheckHardening(f, inv); !slices.Equal(decisions(f.List), want) {
			t.Errorf("if %s comes along: %+v", carried, f.List)
		}
	}
}

func TestAMissingUnitComesAlongOrRefuses(t *testing.T) {
	const file = "/etc/systemd/system/web.service"
	for name, c := range map[string]struct {
		file, program string
		sandboxed     bool
		want          []string
	}{
		"it comes":               {file, "/bin/sh", false, nil},
		"without its program":    {file, "/no/web", false, []string{"differs:/no/web"}},
		"too late for a sandbox": {file, "/bin/sh", true, []string{""}},
		"it is a package's":      {"", "/bin/sh", false, []string{"unit:web.service"}},
	} {
		inv := workerapi.Inventory{Unit: "web.service", Installed: []string{c.program}}
		if inv.Options.Seated = c.sandboxed; c.file != "" {
			inv.UnitOutline = workerapi.UnitOutline{File: c.file, Cgroup: "/system.slice/web.service"}
		}
		f, dst := &check.Findings{}, TargetCheck{}
		dst.Expect(inv, []string{file})
		if CheckUnit(f, inv, dst.Unit); !slices.Equal(decisions(f.List), c.want) {
			t.Errorf("%s: %+v", name, f.List)
		}
	}
}

func TestWhatSystemdWouldStopOrStartOnTheSourceMovesAlongOrRefuses(t *testing.T) {
	f := &check.Findings{}
	w := supervisor.Watch{Service: supervisor.Systemd("db"), Bound: []string{"app.service", "side.service"}, Starts: []string{"save.service"}}
	checkFollowers(f, w, []workload.Status{{Name: "shop", State: workload.Running, Cgroup: "/sys/fs/cgroup/system.slice/app.service"}})
	if f.List[0].With != "shop" || !slices.Equal(decisions(f.List), []string{"unit:side.service", "unit:save.service"}) {
		t.Errorf("%+v", f.List)
	}
}

func TestARabbitMQIsNamedAfterItsHostUnlessItsWholeNameIsSet(t *testing.T) {
	rabbit := []string{"beam.smp", "--", "-noshell", "-s", "rabbit", "boot"}
	for variables, want := range map[string]bool{
		"": true, "#NODENAME=rabbit@localhost": true, "NODENAME=bunny": true, "NODENAME=rabbit@$(hostname)": true,
		"A=1\nNODENAME=rabbit@localhost\n": false, "RABBITMQ_NODENAME=mq@queue.example": false,
	} {
		if got := isNamedAfterHost(rabbit, variables); got != want {
			t.Errorf("with %q: %t", variables, got)
		}
	}
	if isNamedAfterHost([]string{"beam.smp", "-s", "ejabberd"}, "") {
		t.Error("another program of Erlang is taken for it")
	}
}
