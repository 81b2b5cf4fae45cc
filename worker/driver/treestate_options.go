package driver

import (
	"strconv"

	"drover/engine"
)

// MostDeleted is the size of the largest deleted file that goes into the images, which are in memory.
const MostDeleted = 1 << 30

// SafeOptions are the CRIU options that every dump gets, because they cost nothing if the tree does not need them.
var SafeOptions = engine.Options{TCPEstablished: true, FileLocks: true, LinkRemap: true, GhostLimit: MostDeleted}

// WithSafe adds SafeOptions, because the tree may come to need them between the inspection and the dump.
func WithSafe(o engine.Options) engine.Options {
	o.TCPEstablished, o.FileLocks, o.LinkRemap = !o.ClosedTCP, true, true
	o.GhostLimit = max(o.GhostLimit, SafeOptions.GhostLimit)
	return o
}

// OutputKey is CRIU's name for the external mount of a tree's output.
const OutputKey = "drover-output"

// VolumeKey returns CRIU's name for the external mount of volume i.
func VolumeKey(i int) string { return "drover-volume-" + strconv.Itoa(i) }

// NetKey is CRIU's name for a tree's network namespace, which drover makes on each host.
const NetKey = "drover-net"

// MergeExternal returns a followed by the elements of b that it lacks.
func MergeExternal(a, b []string) []string {
	all := append([]string(nil), a...)
	for _, s := range b {
		there := false
		for _, t := range all {
			there = there || s == t
		}
		if !there {
			all = append(all, s)
		}
	}
	return all
}
