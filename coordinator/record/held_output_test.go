package record

import (
	"testing"

	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

func TestAPointCoversOutputOnlyWhileItsHostWasWaitedFor(t *testing.T) {
	held := minutely()
	held.HoldOutput = true
	protect := WorkloadProtect{Name: "w", Protection: held}
	on := func(hosts ...string) Change { return OutputHold{Name: "w", Epoch: 1, Hosts: hosts} }
	for what, c := range map[string]struct {
		then []Change
		want bool
	}{
		"nothing has changed":     {nil, true},
		"another host is added":   {[]Change{on("b", "c")}, true},
		"its host is replaced":    {[]Change{on("c")}, false},
		"its host is named again": {[]Change{on("c"), on("b")}, false},
		"it is protected anew":    {[]Change{WorkloadProtect{Name: "w"}, protect, on("b")}, false},
		"output is held no more":  {[]Change{WorkloadProtect{Name: "w", Protection: minutely()}}, false},
		"a migration has begun":   {[]Change{admit("m")}, false},
		"it has exited":           {[]Change{WorkloadExited{Name: "w", Epoch: 1}}, false},
		"its owner is gone":       {[]Change{HostRemove{Name: "a", Off: true}}, true},
	} {
		b := settled(t).do(Format{To: 3}, protect, on("b"))
		p := api.Point{Host: "b", Point: workerapi.Point{Epoch: 1, Hold: b.Workloads["w"].Output.Order, Resume: "r"}}
		output := b.do(c.then...).Workloads["w"].Output
		if output.Covers(p) != c.want {
			t.Errorf("%s: want %t of %+v", what, c.want, output)
		}
		if p.Resume = ""; output.Covers(p) {
			t.Errorf("%s: a point that is not its host's newest covers the output", what)
		}
	}
}
