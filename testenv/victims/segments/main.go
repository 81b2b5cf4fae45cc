// Command segments runs processes that write and verify their own pages of one System V segment. Two more segments are
// attached only briefly; one of them ends within a page and has data past its end. It needs its own IPC namespace to be
// moved. The parent prints the status:
//
//	{"rounds":5120,"faults":0}
package main

import (
	"bytes"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/testenv/victims/vital"
)

const (
	writers = 3
	pages   = 2048
	atOnce  = 50 // pages that a writer writes between two pauses
)

func main() {
	me := flag.Int("writer", -1, "set by segments itself for its children")
	shared := flag.Int("shared", 0, "set by segments itself: the id of what they write to")
	counted := flag.Int("counted", 0, "set by segments itself: the id of where they count")
	say := flag.Duration("say", time.Second, "how often to report; 0 is only at the end")
	lasts := flag.Duration("for", 0, "how long to go on; 0 is until a signal")
	flag.Parse()
	if *me >= 0 {
		vital.Exit(write(*me, *shared, *counted), 0)
	}
	faults, err := lead(*lasts, vital.Every{Period: *say})
	vital.Exit(err, faults)
}

// count is what one writer has done.
type count struct{ rounds, faults atomic.Uint64 }

func countsIn(id int) (*[writers]count, error) {
	b, err := unix.SysvShmAttach(id, 0, 0)
	if err != nil {
		return nil, err
	}
	return (*[writers]count)(unsafe.Pointer(&b[0])), nil
}

// write writes to every page whose number has the rest me, for ever.
func write(me, shared, counted int) error {
	counts, err := countsIn(counted)
	if err != nil {
		return err
	}
	memory, err := unix.SysvShmAttach(shared, 0, 0)
	if err != nil {
		return err
	}
	wrote := make([]byte, len(memory))
	for page := me; ; page += writers {
		if page >= pages {
			page = me
		}
		was, is := wrote[page*vital.PageSize:][:vital.PageSize], memory[page*vital.PageSize:][:vital.PageSize]
		if !bytes.Equal(was, is) {
			counts[me].faults.Add(1)
		}
		_, _ = rand.Read(was)
		copy(is, was)
		if page/writers%atOnce == 0 {
			counts[me].rounds.Add(1)
			time.Sleep(time.Millisecond)
		}
	}
}

// left is a segment that nobody has attached, and what is in it.
type left struct {
	id  int
	was []byte
}

func leave(size int) (left, error) {
	id, err := unix.SysvShmGet(unix.IPC_PRIVATE, size, 0o600)
	if err != nil {
		return left{}, err
	}
	l := left{id, make([]byte, (size+vital.PageSize-1)/vital.PageSize*vital.PageSize)}
	_, _ = rand.Read(l.was)
	return l, l.look(func(is []byte) { copy(is, l.was) })
}

// look has f see the segment, its last page whole.
func (l left) look(f func([]byte)) error {
	b, err := unix.SysvShmAttach(l.id, 0, 0)
	if err != nil {
		return err
	}
	f(unsafe.Slice(&b[0], len(l.was)))
	return unix.SysvShmDetach(b)
}

// lead starts the writers, and reports until it is time to end. It removes all segments.
func lead(lasts time.Duration, say vital.Every) (faults uint64, err error) {
	ctx, stop := vital.Until(lasts)
	defer stop()
	var ids []int
	defer func() {
		for _, id := range ids {
			_, gone := unix.SysvShmCtl(id, unix.IPC_RMID, nil)
			err = errors.Join(err, gone)
		}
	}()
	for _, size := range []int{pages * vital.PageSize, vital.PageSize} {
		id, err := unix.SysvShmGet(unix.IPC_PRIVATE, size, 0o600)
		if err != nil {
			return 0, err
		}
		ids = append(ids, id)
	}
	var all []left
	for _, size := range []int{3 << 20, 100} {
		l, err := leave(size)
		if err != nil {
			return 0, err
		}
		all, ids = append(all, l), append(ids, l.id)
	}
	counts, err := countsIn(ids[1])
	if err != nil {
		return 0, err
	}
	for me := range writers {
		cmd := exec.Command("/proc/self/exe",
			"-writer", fmt.Sprint(me), "-shared", fmt.Sprint(ids[0]), "-counted", fmt.Sprint(ids[1]))
		cmd.Stderr = os.Stderr
		if err := cmd.Start(); err != nil {
			return 0, err
		}
		defer func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}()
	}
	report := func() map[string]uint64 {
		rounds, sum := counts[0].rounds.Load(), faults
		for me := range counts {
			rounds, sum = min(rounds, counts[me].rounds.Load()), sum+counts[me].faults.Load()
		}
		return map[string]uint64{"rounds": rounds, "faults": sum}
	}
	for ctx.Err() == nil {
		for _, l := range all {
			if err := l.look(func(is []byte) {
				if !bytes.Equal(is, l.was) {
					faults++
				}
			}); err != nil {
				return faults, err
			}
		}
		say.Do(func() { vital.Say(report()) })
		select {
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
	vital.Say(report())
	return report()["faults"], nil
}
