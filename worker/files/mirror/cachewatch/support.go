package cachewatch

import (
	"errors"
	"math"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/oldkernel"
)

// HasEvents reports whether the kernel has what Open needs on every file system. It loads no program.
func HasEvents() bool { return hasCachestat() && exist(ofPageCache) }

func hasCachestat() bool {
	const noFile = math.MaxInt32
	return !oldkernel.Lacks(6, 6) && errors.Is(unix.Cachestat(noFile, &unix.CachestatRange{}, new(unix.Cachestat_t), 0), unix.EBADF)
}

// HasStamps is like HasEvents for OpenStamps.
func HasStamps() bool { return !oldkernel.Lacks(6, 13) && exist(ofStamps) }

// exist reports whether the kernel has the tracepoints.
func exist(all []tracepoint) bool {
	types := bpf.NewKernelTypes()
	return !slices.ContainsFunc(all, func(t tracepoint) bool { return !types.HasTracepoint(t.name) })
}
