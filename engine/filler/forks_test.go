package filler

import (
	"iter"
	"reflect"
	"slices"
	"testing"

	"drover/engine/image"
	"drover/engine/tasks"
)

// listedRuns is a Memory with all runs of each process.
type listedRuns map[uint64][]Run

func (m listedRuns) Runs(pid, _, _ uint64) iter.Seq[Run] { return slices.Values(m[pid]) }

func TestForksShareEqualPagesUpToALimit(t *testing.T) {
	const size = 2 * maxShared
	store := make([]byte, size+pageSize)
	changed := []Run{{Data: store[size:]}, {Addr: pageSize, Data: store[pageSize:size]}}
	memory := listedRuns{1: {{Data: store[:size]}}, 2: {{Data: store[:size]}}, 3: changed, 4: {{Data: store[pageSize:]}}}
	for eager, end := range map[bool]uint64{false: maxShared, true: size} {
		s := &sharing{f: &Filler{memory: memory, config: Config{Eager: eager}}, spaces: map[int]*space{}}
		for pid := range memory {
			s.spaces[int(pid)] = newSpace(pid, wants{{{end: size}}})
		}
		all := []image.Range{{End: size}}
		err := s.choose(tasks.ForkPages{1: {2: all, 3: all, 4: all}})
		if want := (tasks.ForkPages{1: {2: {{End: end}}, 3: {{Start: pageSize, End: end}}, 4: nil}}); err != nil || !reflect.DeepEqual(s.pages, want) {
			t.Errorf("eager %v: they share %v, want %v: %v", eager, s.pages, want, err)
		}
	}
}
