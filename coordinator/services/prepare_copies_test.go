package services

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestACopyIsReportedSinceItWasFirstSeen(t *testing.T) {
	p, first := NewPreparer(nil, nil, nil, func() {}), time.Unix(1000, 0)
	for _, at := range []time.Time{first, first.Add(time.Minute)} {
		p.keepLocked("spare", hostCopies{at, []ownCopy{{workerapi.OwnCopy{Unit: "db.service"}, "db", at}}})
	}
	p.keepLocked("spare", hostCopies{asked: first}) // an answer that has been overtaken
	why := p.copies["spare"].all[0].describe("spare", record.Workload{Name: "db", Owner: "alpha"})
	if why.Code != reason.OwnCopy || !why.Since.Equal(first) || !strings.HasPrefix(why.Command, "drover prepare spare db;") {
		t.Errorf("got %+v", why)
	}
}

func TestAHostMayKeepACopyByItsName(t *testing.T) {
	rules := api.UnmanagedRules{Builtin: []string{"ssh"}, Kept: map[string][]string{"alpha": {"nginx"}, "beta": {"*"}}}
	for c, want := range map[[2]string]bool{{"alpha", "nginx.service"}: true, {"beta", "nginx.service"}: false, {"gamma", "ssh.service"}: true} {
		if isHostsOwn(rules, c[0], c[1]) != want {
			t.Errorf("isHostsOwn(%s) is not %t", c, want)
		}
	}
}
