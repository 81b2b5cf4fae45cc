// Package parallel spreads work over all cores, for steps that a frozen tree waits for.
package parallel

import (
	"cmp"
	"runtime"
	"sync"
	"sync/atomic"
)

// Map calls f for every element, on as many goroutines as there are cores, and returns the results in order. If calls
// fail, it returns the error of the first element among them.
func Map[T, R any](all []T, f func(T) (R, error)) ([]R, error) {
	results, failed := make([]R, len(all)), make([]error, len(all))
	var next atomic.Int64
	work := func() {
		for i := next.Add(1) - 1; i < int64(len(all)); i = next.Add(1) - 1 {
			results[i], failed[i] = f(all[i])
		}
	}
	var others sync.WaitGroup
	for range min(runtime.GOMAXPROCS(0), len(all)) - 1 {
		others.Go(work)
	}
	work()
	others.Wait()
	return results, cmp.Or(failed...)
}

// Each is Map without results.
func Each[T any](all []T, f func(T) error) error {
	_, err := Map(all, func(v T) (struct{}, error) { return struct{}{}, f(v) })
	return err
}
