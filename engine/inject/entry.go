package inject

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// maxCode is how much of a mapping is searched for an instruction, in bytes.
const maxCode = 4 << 20

// findEntry returns the address of a system call instruction in the process, preferably in its vdso. It retries
// briefly, because a process has no code for a moment during execve.
func findEntry(pid int) (at uint64, err error) {
	for range 20 {
		if at, err = entryNow(pid); !errors.Is(err, ErrEntry) {
			break
		}
		wait.For(time.Millisecond / 2)
	}
	return at, err
}

// lastEntry is the last result of findEntryAgain, with the auxiliary vector of its process.
var lastEntry atomic.Pointer[foundEntry]

type foundEntry struct {
	at     uint64
	vector string
}

// findEntryAgain is findEntry for one of many processes that are forks of each other. It first tries its last result,
// if the process has its vdso where the last one had.
func findEntryAgain(pid int) (at uint64, err error) {
	vector, _ := proc.Head(pid, "auxv") // it has the addresses of the vdso, the program and the stack
	if last := lastEntry.Load(); last != nil && len(vector) > 0 && last.vector == string(vector) {
		return last.at, nil
	}
	if at, err = findEntry(pid); err == nil {
		lastEntry.Store(&foundEntry{at, string(vector)})
	}
	return at, err
}

func entryNow(pid int) (uint64, error) {
	var all []code
	err := proc.EachMapping(pid, func(m proc.Mapping) {
		switch {
		case !m.Executable() || m.Path == "[vsyscall]":
		case m.Path == "[vdso]":
			all = slices.Insert(all, 0, code{m.Start, m.End})
		default:
			all = append(all, code{m.Start, m.End})
		}
	})
	if err != nil {
		return 0, errors.Join(unix.ESRCH, err)
	}
	mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return 0, err
	}
	defer mem.Close()
	for _, c := range all {
		if at, ok := c.entry(mem); ok {
			return at, nil
		}
	}
	return 0, ErrEntry
}

type code struct{ start, end uint64 }

func (c code) entry(mem io.ReaderAt) (uint64, bool) {
	b := make([]byte, min(c.end-c.start, maxCode))
	n, _ := mem.ReadAt(b, int64(c.start)) // a partial read is enough
	i := indexEntry(b[:n])
	return c.start + uint64(max(i, 0)), i >= 0
}
