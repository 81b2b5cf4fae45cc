package main

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"drover/internal/wait"
)

const longestSilence = 15 * time.Second

// narrator is the demo's output. After a silence it says what the demo is waiting for.
type narrator struct {
	mu        sync.Mutex
	to        io.Writer
	task      string // "" if the demo waits for nothing
	taskBegan time.Time
	lastWrite time.Time
}

func newNarrator(to io.Writer) *narrator { return &narrator{to: to, lastWrite: time.Now()} }

func (n *narrator) Write(p []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastWrite = time.Now()
	return n.to.Write(p)
}

// step announces a task.
func (n *narrator) step(task string) {
	n.waitsFor(task)
	fmt.Fprintln(n, "  ", task)
}

// waitsFor sets the task that reminders name.
func (n *narrator) waitsFor(task string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.task, n.taskBegan = task, time.Now()
}

// remind names the task after each silence, until ctx ends.
func (n *narrator) remind(ctx context.Context) {
	for wait.Sleep(ctx, time.Second) {
		n.mu.Lock()
		if n.task != "" && time.Since(n.lastWrite) >= longestSilence {
			n.lastWrite = time.Now()
			fmt.Fprintf(n.to, "   ... %s (%s so far)\n", n.task, time.Since(n.taskBegan).Round(time.Second))
		}
		n.mu.Unlock()
	}
}
