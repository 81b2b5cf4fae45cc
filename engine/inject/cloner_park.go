package inject

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
	"drover/engine/image"
	"drover/engine/tasks"
	"drover/internal/linux/proc"
)

// seize attaches to the clones without stopping them, which suspends their seccomp filters. threads and children are those
// that the process had before. The first thread of each fork comes after its others.
func (c *cloner) seize(threads, children []int) (made []*thread, err error) {
	tids, err := proc.Threads(c.t.tid)
	tids = slices.DeleteFunc(tids, func(tid int) bool { return slices.Contains(threads, tid) })
	c.processOf = map[int]int{}
	for _, tid := range tids {
		c.processOf[tid] = c.t.tid
	}
	listed, unread := os.ReadFile(proc.Path(c.t.tid, fmt.Sprintf("task/%d/children", c.t.tid)))
	for word := range strings.FieldsSeq(string(listed)) {
		if pid, _ := strconv.Atoi(word); !slices.Contains(children, pid) {
			own, _ := proc.Threads(pid) // the count below tells
			for _, tid := range own {
				c.processOf[tid] = pid
			}
			tids = append(append(tids, slices.DeleteFunc(own, func(tid int) bool { return tid == pid })...), pid)
		}
	}
	if want := len(c.script.Lists) - 1; len(tids) != want {
		return nil, errors.Join(fmt.Errorf("it has %d of %d new tasks", len(tids), want), err, unread)
	}
	for _, tid := range tids {
		t := &thread{tid: tid, entry: c.t.entry, blocks: true}
		if err := t.seize(); err != nil {
			return nil, err
		}
		made = append(made, t)
	}
	return made, nil
}

// park takes the clones out of the script, and gives them their vector registers.
func (c *cloner) park(made []*thread) error {
	for _, t := range made {
		if err := unix.PtraceInterrupt(t.tid); err != nil {
			return err
		}
	}
	scratch := make([]byte, image.XSaveHere().Size)
	for _, t := range made {
		if err := c.parkOne(t, scratch); err != nil {
			return fmt.Errorf("finish thread %d: %w", t.tid, err)
		}
	}
	for _, t := range made { // only now, because each would wake up in between
		if err := t.detach(); err != nil {
			return err
		}
	}
	return nil
}

func (c *cloner) parkOne(t *thread, scratch []byte) error {
	if err := errors.Join(t.awaitStop(callWithin), t.saved.read(t.tid)); err != nil {
		return err
	}
	l := c.script.ListAt(t.saved.list())
	if l == nil || l.Thread == nil {
		return errors.New("it has no list")
	}
	if l.Fork != nil {
		if !t.atEntry() {
			return ErrEntry
		}
		if err := errors.Join(c.unmap(t), t.stopAgain()); err != nil {
			return err
		}
		if l.Fork.OOMScore != c.family.Process.OOMScore {
			if err := setOOMScore(t.tid, l.Fork.OOMScore); err != nil {
				return err
			}
		}
	}
	*t.saved.words() = l.Thread.Registers // so that the kernel checks them before the verdict
	t.saved.park(t.entry, tasks.Park)
	if err := errors.Join(t.setVectors(l.Thread.Vectors, scratch), t.saved.write(t.tid)); err != nil {
		return err
	}
	clones.mu.Lock()
	defer clones.mu.Unlock()
	clones.made = append(clones.made, calls.Clone{Pid: c.processOf[t.tid], Tid: t.tid, Inner: l.Thread.Tid, Call: int64(l.Thread.Registers[image.RegisterCall])})
	if clones.parked[t.tid] = l.Thread; l.Fork != nil {
		clones.forks = append(clones.forks, t.tid)
	}
	return nil
}
