package filler

import (
	"iter"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"drover/testenv/testwait"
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

// halting supplies the first pages of a fill, and the others when goOn is closed.
type halting struct {
	*pages
	bed  *bed
	goOn <-chan struct{}
}

func (h halting) Runs(pid, from, to uint64) iter.Seq[Run] {
	if to-from == chunkBytes && h.bed.filler.placed.Load() > 0 {
		<-h.goOn
	}
	return h.pages.Runs(pid, from, to)
}

// Each poller that a fault wakes delays the faulting thread.
func TestAFaultWakesNoPollerWhileItsProcessIsFilled(t *testing.T) {
	before := pollers(t)
	counted := make(chan struct{})
	goOn := sync.OnceFunc(func() { close(counted) })
	b := bedWith(t, 1<<14, func(b *bed) Memory {
		b.fillMemory()
		return halting{b.memory, b, counted}
	})
	defer goOn()
	b.filler.config.Eager = false
	b.ready()
	done := make(chan error, 1)
	go func() { _, err := b.fill(); done <- err }()
	testwait.Until(t, "the tree is released", func() bool { return b.relay.Release() == nil })
	b.relay.Runs()
	testwait.Until(t, "the fill has begun", func() bool { return b.filler.placed.Load() > 0 })
	n := pollers(t) - before
	if b.filler.idle() {
		t.Fatal("the fill was over before the pollers were counted")
	}
	if n > 0 {
		t.Errorf("%d pollers watch the userfaultfd", n)
	}
	goOn()
	must(t, <-done)
}
