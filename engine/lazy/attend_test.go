package lazy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// pollers counts the entries for userfaultfds in this process's epoll sets.
func pollers(t *testing.T) (n int) {
	infos, err := filepath.Glob("/proc/self/fdinfo/*")
	must(t, err)
	for _, path := range infos {
		info, _ := os.ReadFile(path) // it may have been closed
		for line := range strings.Lines(string(info)) {
			if f := strings.Fields(line); len(f) > 1 && f[0] == "tfd:" {
				if to, _ := os.Readlink("/proc/self/fd/" + f[1]); to == "anon_inode:[userfaultfd]" {
					n++
				}
			}
		}
	}
	return n
}

// Each poller that a fault wakes delays the faulting thread.
func TestAFaultWakesNoPollerWhileItsProcessIsFilled(t *testing.T) {
	before := pollers(t)
	b := bedWith(t, 1<<14, func(b *bed) Memory {
		b.fillMemory()
		return paced{b.memory}
	})
	b.filler.config.Eager = false
	b.ready()
	done := make(chan error, 1)
	go func() { _, err := b.fill(); done <- err }()
	for b.relay.Release() != nil {
		<-time.After(time.Millisecond)
	}
	b.relay.Runs()
	for b.filler.placed.Load() == 0 {
		<-time.After(time.Millisecond)
	}
	n := pollers(t) - before
	if b.filler.idle() {
		t.Fatal("the fill was over before the pollers were counted")
	}
	if n > 0 {
		t.Errorf("%d pollers watch the userfaultfd", n)
	}
	must(t, <-done)
}
