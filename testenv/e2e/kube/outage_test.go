package kube

import (
	"fmt"
	"testing"
	"time"

	"drover/testenv/internal/fixture"
)

func (s *stage) outageIsAwaited(t *testing.T) {
	s.start(t, bare("cache", live, redisPod), 1)
	recall := s.remember(t, "app=cache")
	fixture.Check(t, s.lab.Control.Daemon.Kill(t.Context()))

	// These are the marks of a pod whose eviction has waited for its turn for an hour.
	move := fmt.Sprintf(`{"evicted": true, "from": "alpha", "name": "cache", "since": %q}`, time.Now().Add(-time.Hour).Format(time.RFC3339))
	s.sh(t, fmt.Sprintf(`kubectl patch pod cache -p '{"metadata": {"labels": {"drover.dev/role": "leaving"}, "annotations": {"drover.dev/move": %q}}}'`, move))
	s.soon(t, "kubectl get events | grep 'coordinators do not answer'")
	fixture.Check(t, s.lab.Control.Restart(t.Context()))
	s.settled(t, 1)
	runsOn(t, s.pod(t, "cache"), "beta")
	recall()
}
