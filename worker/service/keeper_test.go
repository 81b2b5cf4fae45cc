package service

import "testing"

// A tree may end, and be removed, while the keeper that is to replace a dead one starts.
func TestNoKeeperStaysForATreeThatHasJustEnded(t *testing.T) {
	_, sites := newSites(t, "alpha")
	alpha := sites[0]
	pid := alpha.do(step{Do: "start", Spec: sleeper("brief"), Epoch: 1}).Status.Pid
	alpha.do(step{Do: "rm", Name: "brief", Force: true})
	if o := alpha.try(step{Do: "replace-keeper", Name: "brief", Pid: pid}); o.Error == "" {
		t.Error("a tree that is gone has got a keeper")
	}
	alpha.until("! pgrep -f '[ ]keeper'")
}
