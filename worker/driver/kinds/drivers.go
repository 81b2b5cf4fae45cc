// Package kinds lists the drivers, and chooses a workload's.
package kinds

import (
	"drover/internal/model/workload"
	"drover/worker/driver"
	"drover/worker/driver/container"
	"drover/worker/driver/drill"
	"drover/worker/driver/pod"
	"drover/worker/driver/process"
	"drover/worker/driver/run"
	"drover/worker/driver/shm"
	"drover/worker/driver/unit"
)

// all has one driver for each kind of workload. The first that drives a spec gets it.
var all = []driver.Driver{
	run.Driver(),
	shm.Decorate(drill.Driver()),
	pod.Driver(),
	container.Driver(),
	shm.Decorate(unit.Driver()),
	shm.Decorate(process.Driver()),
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
