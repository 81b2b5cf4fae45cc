// Package drivers lists the drivers, and chooses a workload's.
package drivers

import (
	"drover/internal/model/workload"
	"drover/worker/internal/driver"
	"drover/worker/internal/driver/containers"
	"drover/worker/internal/driver/drill"
	"drover/worker/internal/driver/hostmemory"
	"drover/worker/internal/driver/pod"
	"drover/worker/internal/driver/process"
	"drover/worker/internal/driver/run"
	"drover/worker/internal/driver/unit"
)

// all has one driver for each kind of workload. The first that drives a spec gets it.
var all = []driver.Driver{
	run.Driver(),
	hostmemory.Decorate(drill.Driver()),
	pod.Driver(),
	containers.Driver(),
	hostmemory.Decorate(unit.Driver()),
	hostmemory.Decorate(process.Driver()),
}

// Driver returns a workload's driver. The spec of a removed workload has only a name; it gets the last driver, since any
// can clean up after it.
func Driver(s workload.Spec) driver.Driver {
	for _, d := range all {
		if d.Drives(s) {
			return d
		}
	}
	return all[len(all)-1]
}
