package workload

import "testing"

func TestADrillsCopyOfAContainerIsNoContainer(t *testing.T) {
	s := Spec{Kind: Adopt, Find: Find{Container: "docker:web"}}
	if !s.IsContainer() || !s.Traits().OwnRoot {
		t.Errorf("%+v is no container, or has its host's root", s.Find)
	}
	s.Link = Nowhere
	if s.IsContainer() || s.Traits() != (Traits{Apart: true}) {
		t.Errorf("its copy is a container: %t, with the traits %+v", s.IsContainer(), s.Traits())
	}
}
