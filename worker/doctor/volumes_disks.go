package doctor

import (
	"path/filepath"

	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// disk is a file system that will hold volumes.
type disk struct {
	device uint64
	free   int64 // bytes
}

// diskOf returns the file system that a directory lies on, or will once it is made.
func diskOf(path string) disk {
	for {
		var st unix.Stat_t
		var fs unix.Statfs_t
		if unix.Stat(path, &st) == nil && unix.Statfs(path, &fs) == nil {
			return disk{st.Dev, int64(fs.Bavail) * fs.Bsize}
		}
		if path == filepath.Dir(path) {
			return disk{}
		}
		path = filepath.Dir(path)
	}
}

// checkDisks checks for free space on each file system that will hold volumes.
func checkDisks(f *check.Findings, inv workerapi.Inventory, all []volumeFacts) {
	needs, names := map[uint64]int64{}, map[uint64][]string{}
	var disks []disk
	for _, v := range all {
		if names[v.disk.device] == nil {
			disks = append(disks, v.disk)
		}
		names[v.disk.device] = append(names[v.disk.device], v.dir)
		needs[v.disk.device] += inv.Weights[v.dir]
	}
	const fix = "free some, or make the volumes shared"
	fits := true
	for _, d := range disks {
		if need := needs[d.device]; need > 0 && d.free < need+check.DiskReserve {
			fits = false
			f.Refuse("disk", fix, "%d MiB free for %s, %d MiB are carried there", d.free/check.Mebibyte, check.Some(names[d.device]), need/check.Mebibyte)
		}
	}
	if fits {
		f.OK("disk", "there is room for the %d MiB that are carried in volumes", inv.Dirty/check.Mebibyte)
	}
}
