package manager

import (
	"testing"

	workerapi "drover/worker/api"
)

func TestAHostLacksWhatAContainerTakesFromIt(t *testing.T) {
	here := t.TempDir()
	if found := HostProvides(&workerapi.Container{Paths: []string{here}, Masks: map[string]bool{here: true, here + "/no": false}}); len(found) > 0 {
		t.Errorf("a host that has all: %v", found)
	}
	for _, c := range []workerapi.Container{
		{Paths: []string{here + "/no"}}, {Masks: map[string]bool{here: false}}, {Masks: map[string]bool{here + "/no": true}}, {AppArmor: "nobodys"},
	} {
		if Refusal(HostProvides(&c)) == nil {
			t.Errorf("%+v is taken", c)
		}
	}
}
