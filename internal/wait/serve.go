package wait

import (
	"context"
	"sync"
)

// Serve runs work for each item that is due, with one goroutine for a key at a time. It asks again after each change, and
// whenever work has returned. When ctx is done it waits for the work.
func Serve[K comparable, V any](ctx context.Context, changed func() <-chan struct{}, due func() map[K]V, work func(K, V)) {
	var all sync.WaitGroup
	defer all.Wait()
	busy, ended := map[K]bool{}, make(chan K)
	for {
		next := changed()
		for key, item := range due() {
			if busy[key] {
				continue
			}
			busy[key] = true
			all.Go(func() {
				work(key, item)
				select {
				case ended <- key:
				case <-ctx.Done():
				}
			})
		}
		select {
		case <-ctx.Done():
			return
		case key := <-ended:
			delete(busy, key)
		case <-next:
		}
	}
}
