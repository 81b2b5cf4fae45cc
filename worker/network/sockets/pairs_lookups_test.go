package sockets

import (
	"errors"
	"testing"

	"drover/engine"
	"drover/internal/linux/socktab"
)

func TestAMemberThatLooksUpANameAsksForAnotherAttempt(t *testing.T) {
	s := PairSight{
		sockets: map[uint32]socktab.Unix{1: {Peer: 2}, 2: {Name: "/run/systemd/userdb/io.systemd.DynamicUser", Peer: 1}},
		holders: map[uint32]holder{1: {tree: "app"}},
	}
	if asks, other := s.NoLookups("app"), s.NoLookups("db"); !errors.Is(asks, engine.ErrMoment) || other != nil {
		t.Errorf("the one that asks gets %v, and the other %v", asks, other)
	}
}
