package doctor

import (
	"strings"
	"testing"

	"drover/engine"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/internal/supervisor"
)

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
		f := &findings{host: "alpha"}
		judgeManager(f, c.watch, c.refused)
		if len(f.list) == 0 {
			t.Errorf("%s: nothing is said", c.what)
			continue
		}
		last := f.list[len(f.list)-1]
		for _, words := range c.says {
			if last.Check != "service manager" || last.Verdict != c.verdict || !strings.Contains(last.Detail+last.Mend, words) {
				t.Errorf("%s: %+v, want %s and %q", c.what, last, c.verdict, words)
			}
		}
	}
	f := &findings{host: "alpha"}
	if judgeManager(f, supervisor.Watch{}, nil); len(f.list) != 0 {
		t.Errorf("of a tree that nobody looks after: %+v", f.list)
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
		{"redis.service", supervisor.Offer{Cgroup: "/system.slice/redis.service"}, workerapi.Go, "", "takes the tree over as redis.service"},
		{"redis.service", supervisor.Offer{Cgroup: "/system.slice/redis.service", Off: true}, workerapi.Go, workerapi.Warning, "systemctl enable redis.service"},
		{"redis.service", supervisor.Offer{}, workerapi.Go, workerapi.Warning, "install the service here"},
		{"redis.service", supervisor.Offer{Cgroup: "/system.slice/redis.service", Runs: true}, workerapi.NoGo, "", "systemctl stop redis.service"},
	} {
		f := &findings{host: "beta"}
		judgeUnit(f, workerapi.Inventory{Host: "alpha", Unit: c.unit}, c.offer)
		if len(f.list) != 1 || f.list[0].Verdict != c.verdict || f.list[0].Grade != c.grade || !strings.Contains(f.list[0].Detail+f.list[0].Mend, c.says) {
			t.Errorf("%+v: %+v", c.offer, f.list)
		}
	}
	f := &findings{}
	if judgeUnit(f, workerapi.Inventory{}, supervisor.Offer{}); len(f.list) != 0 {
		t.Errorf("of a tree that is no service: %+v", f.list)
	}
}

func TestALogThatNobodyTakesOnTheTargetIsNamed(t *testing.T) {
	inv := workerapi.Inventory{Options: engine.Options{Outlets: []engine.Outlet{{Inode: 7, Path: supervisor.JournalStream}}}}
	for _, there := range []bool{true, false} {
		f := &findings{}
		judgeOutlets(f, inv, map[string]bool{supervisor.JournalStream: there})
		if len(f.list) != 1 || (f.list[0].Verdict == workerapi.Go) != there {
			t.Errorf("with a journal (%t): %+v", there, f.list)
		}
	}
}
