package main

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"
	"time"
)

// pairedGroups are the groups whose slices need about one core, because they wait much or do one thing at a time.
var pairedGroups = []string{
	"chaos", "chaos-containers", "chaos-cold", "chaos-network", "failovers", "recoveries", "repeats", "year", "year-faults",
}

// next returns the first slice that fits into the time, with a second if its group is paired, and the others that fit.
func (l longRun) next(due []slice) (next, left []slice) {
	left = filter(due, func(one slice) bool {
		return l.deadline.IsZero() || time.Until(l.deadline) >= l.record.expected(one.name)
	})
	if len(left) == 0 {
		return nil, nil
	}
	first, left := left[0], left[1:]
	group := path.Dir(first.name)
	i := slices.IndexFunc(left, func(one slice) bool { return path.Dir(one.name) == group })
	if i < 0 || l.parallel < 2 || l.args != "" || !slices.Contains(pairedGroups, group) {
		return []slice{first}, left
	}
	return []slice{first, left[i]}, slices.Concat(left[:i], left[i+1:])
}

// runTogether runs slices side by side. The first prints as it goes, and the others when all have ended.
func (l longRun) runTogether(ctx context.Context, all []slice) (passed []bool, _ error) {
	passed, failures, said := make([]bool, len(all)), make([]error, len(all)), make([]strings.Builder, len(all))
	var running sync.WaitGroup
	for i, one := range all {
		own := l
		if i > 0 {
			own.out = &said[i]
		}
		running.Go(func() { passed[i], failures[i] = own.runOne(ctx, one) })
	}
	running.Wait()
	for i := range said {
		fmt.Fprint(l.out, said[i].String())
	}
	return passed, errors.Join(failures...)
}
