package docker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/worker/driver/container/manager"
)

// An answer is reused while its files are unchanged, but no longer than this: compose does not open an optional file that
// is missing, so its creation can go unnoticed.
const answerHolds, failureHolds = 5 * time.Minute, 20 * time.Second

type answer struct {
	ComposeModel
	asked   time.Time
	existed map[string]bool
}

var (
	asking  sync.Mutex // guards answers, and lets the members of a project share one run of compose
	answers = map[string]answer{}
)

// Model returns the project's model, which callers must not change. If compose fails, it also has what was known before.
func (p ComposeProject) Model(ctx context.Context) ComposeModel {
	p.Definitions = slices.DeleteFunc(slices.Clone(p.Definitions), func(path string) bool { // an override may have been removed
		_, exists := changedAt(path)
		return !exists
	})
	if len(p.Definitions) == 0 {
		return ComposeModel{}
	}
	asking.Lock()
	defer asking.Unlock()
	key := fmt.Sprintf("%q", p)
	last := answers[key]
	if last.holds() {
		return last.ComposeModel
	}
	a := answer{asked: time.Now(), existed: map[string]bool{}}
	if a.ComposeModel = p.ask(context.WithoutCancel(ctx)); a.Err != nil {
		a.Read, a.Images, a.Mounts, a.Contexts = append(a.Read, last.Read...), last.Images, last.Mounts, last.Contexts
	}
	a.Read = slices.Compact(slices.Sorted(slices.Values(a.Read)))
	for _, path := range slices.Concat(a.Read, p.Definitions, p.EnvFiles, []string{p.Dir, p.Dir + "/.env"}) {
		_, a.existed[path] = changedAt(path)
	}
	maps.DeleteFunc(answers, func(_ string, old answer) bool { return time.Since(old.asked) > 24*time.Hour })
	answers[key] = a
	return a.ComposeModel
}

func (a answer) holds() bool {
	const tick = 20 * time.Millisecond // the kernel's clock for files is coarse
	for path, existed := range a.existed {
		if at, exists := changedAt(path); exists != existed || at.After(a.asked.Add(-tick)) {
			return false
		}
	}
	return time.Since(a.asked) < failureHolds || a.Err == nil && time.Since(a.asked) < answerHolds
}

func changedAt(path string) (_ time.Time, exists bool) {
	var st unix.Stat_t
	err := unix.Stat(manager.CurrentPath(path), &st)
	return time.Unix(st.Ctim.Unix()), err == nil
}
