package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"text/tabwriter"
	"time"
)

// list prints what the record says of each slice, the tests on hosts that have ever failed, and the turn of HEAD.
func (s suite) list(ctx context.Context) error {
	l, all, err := s.beginLong(ctx)
	if err != nil {
		return err
	}
	table := tabwriter.NewWriter(s.out, 0, 0, 2, ' ', 0)
	line := func(name string) {
		r := l.record[name]
		took, passed := never, never
		if !r.when.IsZero() {
			took, passed = l.record.expected(name).String(), r.passed+", "+r.when.Format(time.DateOnly)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%d of %d\n", name, took, passed, r.failures, r.runs)
	}
	fmt.Fprintln(table, "SLICE\tTAKES\tLAST PASSED ON\tFAILED")
	var total time.Duration
	for _, one := range all {
		line(one.name)
	}
	for next, left := l.next(all); len(next) > 0; next, left = l.next(left) {
		total += max(l.record.expected(next[0].name), l.record.expected(next[len(next)-1].name))
	}
	fmt.Fprintf(table, "All take %.1f hours, with %s for each that has never passed.\n", total.Hours(), sliceLimit)
	fmt.Fprintf(table, "%d of %d slices have not passed since %s\n", len(l.overdue(all)), len(all), cmp.Or(s.since, l.commit))
	fmt.Fprintln(table, "A + after a commit means that the work tree had changes.")
	fmt.Fprintln(table, "\nTEST THAT HAS FAILED\tTAKES\tLAST PASSED ON\tFAILED")
	for _, name := range slices.Sorted(maps.Keys(l.record)) {
		if !isSlice(name) && l.record[name].failures > 0 {
			line(name)
		}
	}
	t, err := turnAtHead(ctx)
	tests, unread := hostTests(s.packages)
	if err := errors.Join(table.Flush(), err, unread); err != nil {
		return err
	}
	changed, share := t.rotating(tests)
	fmt.Fprintf(s.out, "\nThe other tests on hosts rotate in shares, which take %v seconds one after the other.\n", t.record.secondsOfShares()[1:])
	fmt.Fprintf(s.out, "HEAD has turn %d. CI runs the tests of the topics that have changed, and share %d:\n", t.number, t.share())
	for _, one := range changed {
		fmt.Fprintf(s.out, "  changed  %s\n", one)
	}
	for _, one := range share {
		fmt.Fprintf(s.out, "  share    %s\n", one)
	}
	return nil
}
