package service

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	workerapi "drover/worker/api"
	"drover/worker/points"
)

var (
	cuts  = flag.Int("cuts", 3, "how often two trees are taken back to one instant")
	apart = flag.Bool("apart", false, "take the points of both trees by themselves: what they know of each other contradicts itself then")
)

// takeTogether takes points of one instant of several workloads and keeps them in s.Dir. With s.Force they are of different ones.
func (h *Host) takeTogether(ctx context.Context, s step) (pauses []workload.Points, newest []workerapi.Point, err error) {
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	store, err := points.OpenStore(s.Dir, log)
	if err != nil {
		return nil, nil, err
	}
	defer store.Close()
	guard := h.guardTo(store, log, "")
	defer guard.Close()
	for _, name := range s.Names {
		order := workerapi.Protection{Epoch: s.Epoch, Every: s.Grace, To: toBeta}
		if !s.Force {
			order.With = slices.DeleteFunc(slices.Clone(s.Names), func(other string) bool { return other == name })
		}
		if err := guard.Protect(name, order); err != nil {
			return nil, nil, err
		}
	}
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for last, n := (time.Time{}), 0; n < s.Count; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, nil, errors.Join(ctx.Err(), errors.New(guard.Status(s.Names[0]).Late))
		}
		first := guard.Status(s.Names[0]).Newest
		if first.After(last) && !slices.ContainsFunc(s.Names, func(name string) bool {
			at := guard.Status(name).Newest
			return !at.Equal(first) && !s.Force || !at.After(last)
		}) {
			last, n = first, n+1
		}
	}
	for _, name := range s.Names {
		pauses = append(pauses, *guard.Status(name))
	}
	guard.Close()
	for _, name := range s.Names {
		all := store.Points(name)
		i := slices.IndexFunc(all, func(p workerapi.Point) bool { return s.Force || haveAll(store, s.Names, p.Time) })
		p, err := whole(store, all[max(i, 0)], nil)
		if err != nil {
			return nil, nil, err
		}
		newest = append(newest, p)
	}
	return pauses, newest, nil
}

// haveAll says whether all workloads have a point of an instant.
func haveAll(store *points.Store, names []string, at time.Time) bool {
	return !slices.ContainsFunc(names, func(name string) bool {
		return !slices.ContainsFunc(store.Points(name), func(p workerapi.Point) bool { return p.Time.Equal(at) })
	})
}

// knew is what a gossip says that it knew when it came to a host.
type knew struct {
	Host  string
	Count uint64
	Heard map[string]uint64
}

// Two trees tell each other how far each has counted. Taken back to points of one instant, neither has heard of what the other has not done.
func TestTreesThatAreTakenBackTogetherDoNotContradictEachOther(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	hosttest.Install(t, "./testenv/victims/gossip", "/usr/local/bin/gossip", alpha.Host)
	const moment = "/etc/moment" // another "host" each time
	alpha.sh("ln -s 0 " + moment)
	names, at := []string{"db", "web"}, []string{"10.77.0.61", "10.77.0.62"}
	for i, name := range names {
		alpha.do(step{Do: "start", Epoch: 1, Spec: workload.Spec{Name: name, Kind: workload.Run, Address: at[i] + "/24", Command: []string{
			"gossip", "-name", name, "-host", moment, "-listen", at[i] + ":7000", "-to", at[1-i] + ":7000",
		}}})
	}
	for n := range *cuts {
		took := alpha.do(step{Do: "points-together", Names: names, Epoch: 1, Dir: "/root/points", Count: 2, Grace: 200 * time.Millisecond, Force: *apart})
		for _, name := range names {
			alpha.do(step{Do: "stop", Name: name, Signal: 9})
		}
		alpha.sh(fmt.Sprintf("ln -sfn %d %s", n+1, moment))
		said := map[string]knew{}
		for i, name := range names {
			alpha.do(step{Do: "restore", Name: name, Dir: took.Kept[i].Dir, Epoch: 1})
			out := "/var/lib/drover/workloads/" + name + "/output/stdout"
			alpha.until(fmt.Sprintf(`grep -q '"host":"%d"' %s`, n+1, out))
			lines := strings.Split(alpha.sh("cat "+out), "\n")
			var k knew
			if err := json.Unmarshal([]byte(lines[len(lines)-1]), &k); err != nil {
				t.Fatal(err)
			}
			said[name] = k
		}
		t.Logf("taken back for the %dth time, db has counted to %d, and web has heard of %d; web to %d, and db has heard of %d; they stood still for %s and %s",
			n+1, said["db"].Count, said["web"].Heard["db"], said["web"].Count, said["db"].Heard["web"], took.Points[0].Pause, took.Points[1].Pause)
		for i, name := range names {
			other := names[1-i]
			switch heard := said[other].Heard[name]; {
			case heard == 0:
				t.Fatalf("%s has never heard of %s", other, name)
			case heard > said[name].Count:
				t.Errorf("%s has heard that %s had counted to %d, and it has counted to %d", other, name, heard, said[name].Count)
			}
		}
	}
	alpha.sh("rm -rf /root/points " + moment)
	for _, name := range names {
		alpha.do(step{Do: "rm", Name: name, Force: true})
	}
}
