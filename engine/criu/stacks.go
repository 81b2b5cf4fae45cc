package criu

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"slices"
	"sync/atomic"
	"time"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// stacks remembers where a slow restore was waiting. A cancellation kills its processes, so a failure comes too late to look.
type stacks struct{ last atomic.Pointer[string] }

const stacksEvery = 5 * time.Second

// watch looks at CRIU, the injectors, the tree and this process at intervals, until ctx ends.
func (s *stacks) watch(ctx context.Context, criu int, cgroup string) {
	const maxBytes = 64 << 10
	for wait.Sleep(ctx, stacksEvery) {
		pids := slices.Concat([]int{criu}, proc.Children(os.Getpid()), proc.InCgroup(cgroup))
		slices.Sort(pids)
		own := make([]byte, maxBytes)
		if text := fmt.Sprintf("%.*s\n%s", maxBytes, proc.Stacks(slices.Compact(pids)), own[:runtime.Stack(own, true)]); ctx.Err() == nil {
			s.last.Store(&text)
		}
	}
}

// appendTo adds the last stacks, if there are any, to a log.
func (s *stacks) appendTo(log string) {
	text := s.last.Load()
	if text == nil {
		return
	}
	if f, err := osfile.OpenPlain(log, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err == nil {
		_, _ = f.WriteString(*text) // the disk may be full
		f.Close()
	}
}
