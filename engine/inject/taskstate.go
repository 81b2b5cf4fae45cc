package inject

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/taskstate"
)

// TaskState is the state of a restored process, with the ids of its copy.
type TaskState struct {
	taskstate.Process
	OnHost        int   `json:"on_host"`
	ThreadsOnHost []int `json:"threads_on_host,omitempty"` // one for each of Threads
	// Protections are set before all else.
	Protections []image.Protected `json:"protections,omitempty"`
}

// SetTaskState has the processes of a tree that CRIU is still restoring set their state. After an error the tree must be
// killed.
func (i *Injector) SetTaskState(ctx context.Context, all []TaskState) error {
	file, err := jsonFile(all)
	if err != nil {
		return err
	}
	defer file.Close()
	_, _, err = i.ask(ctx, request{TaskState: true}, int(file.Fd()))
	return err
}

func setTaskState(order int) error {
	var all []TaskState
	if err := readJSON(order, &all); err != nil {
		return err
	}
	return asTracer(func() error {
		for _, p := range all {
			if err := p.set(); err != nil {
				return fmt.Errorf("process %d: %w", p.Pid, err)
			}
		}
		return nil
	})
}

// set must run on the tracing thread.
func (p TaskState) set() error {
	pidfd, err := unix.PidfdOpen(p.OnHost, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	entry, err := findEntryAgain(p.OnHost)
	if err != nil {
		return err
	}
	in := func(tid int, f func(*thread) error) error {
		return traced(&thread{tid: tid, entry: entry, yields: true}, pidfd, f, new(time.Duration))
	}
	if p.NeedsCalls() || len(p.Protections) > 0 { // before the personality, which changes what mprotect does
		err := in(p.OnHost, func(t *thread) error {
			for _, m := range p.Protections {
				if _, err := t.call(unix.SYS_MPROTECT, m.Start, m.End-m.Start, m.Protection); err != nil {
					return fmt.Errorf("protect the mapping at %#x: %w", m.Start, err)
				}
			}
			putBack, err := t.keepKeyRights()
			if err != nil {
				return err
			}
			return errors.Join(p.Restore(caller{t}, p.OnHost), putBack())
		})
		if err != nil {
			return err
		}
	}
	for i, state := range p.Threads {
		if err := in(p.ThreadsOnHost[i], func(t *thread) error { return state.Restore(caller{t}) }); err != nil {
			return fmt.Errorf("thread %d: %w", state.Tid, err)
		}
	}
	return nil
}

// caller implements taskstate.Caller.
type caller struct{ t *thread }

func (c caller) Call(number uint64, args ...uint64) (int64, error) { return c.t.call(number, args...) }

func (c caller) Store(data []byte) (uint64, error) { return c.t.onStack(data) }
