package inject

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// mostCode is how much of a mapping is searched for an instruction, in bytes.
const mostCode = 4 << 20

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
	b := make([]byte, min(c.end-c.start, mostCode))
	n, _ := mem.ReadAt(b, int64(c.start)) // a partial read is enough
	i := indexEntry(b[:n])
	return c.start + uint64(max(i, 0)), i >= 0
}
