package sqlite

import (
	"encoding/binary"
	"io"
	"slices"

	"golang.org/x/sys/unix"
)

// record is a struct unixInodeInfo of a 64-bit SQLite from 3.25 on.
type record struct {
	ID
	Mutex              uint64
	Shared, Locks      uint32
	Level, ProcessLock uint8
	Padding            [6]byte
	Unused             uint64
	References         uint64 // an int, and its padding
	Memory, Next, Prev uint64
}

// inUse reports whether r is the record of an open file. SQLite clears a record when it allocates one, and frees it
// with no references left.
func (r record) inUse(id ID) bool {
	const exclusive, maxConnections = 4, 1 << 20
	const notPointer = 0xffff<<48 | 7
	return r.ID == id && r.References > 0 && r.References < maxConnections &&
		r.Level <= exclusive && r.ProcessLock <= 1 && r.Padding == [6]byte{} &&
		uint64(max(r.Shared, r.Locks)) <= r.References+1 && (r.Mutex|r.Unused|r.Memory|r.Next|r.Prev)&notPointer == 0
}

// isRecord reports whether a process has the record of an open file at an address.
func isRecord(pid int, at uint64, id ID) bool {
	var r record
	b := make([]byte, binary.Size(r))
	_, err := binary.Decode(b[:read(pid, at, b)], binary.NativeEndian, &r)
	if err != nil || !r.inUse(id) {
		return false
	}
	const noMutex = 8 // the dummy mutex pointer of an SQLite without threads
	dangles := func(pointer uint64) bool { return pointer > noMutex && read(pid, pointer, b[:1]) == 0 }
	return !slices.ContainsFunc([]uint64{r.Mutex, r.Unused, r.Memory, r.Next, r.Prev}, dangles)
}

// Change says that an open database of a process has got another ID.
type Change struct {
	From, To ID
	Records  []uint64 // as Find has returned them
}

// stackDepth is how far above a thread's stack pointer SQLite has the result of its last stat(2).
const stackDepth = 1024

// Apply writes the new IDs into a stopped process. stacks has the stack pointers of its threads: a thread that was
// stopped as it returned from stat(2) is about to compare or note the old ID.
func Apply(pid int, changes []Change, stacks []uint64) error {
	const size = 16
	replacements := map[string][]byte{}
	for _, c := range changes {
		replacements[string(c.From.bytes())] = c.To.bytes()
		for _, at := range c.Records {
			if !isRecord(pid, at, c.From) { // a leftover on a stack, where the dump has put its own data
				continue
			}
			if err := write(pid, at, c.To.bytes()); err != nil {
				return err
			}
		}
	}
	for _, sp := range stacks {
		sp &^= 7
		stack := make([]byte, stackDepth)
		stack = stack[:read(pid, sp, stack)]
		for i := 0; i+size <= len(stack); i += 8 {
			if to, is := replacements[string(stack[i:i+size])]; is {
				if err := write(pid, sp+uint64(i), to); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// read returns how many bytes it could read. Unlike /proc/PID/mem, it waits for a page that a userfaultfd supplies.
func read(pid int, at uint64, into []byte) int {
	local, remote := vectors(at, into)
	n, err := unix.ProcessVMReadv(pid, local, remote, 0)
	if err != nil {
		return 0
	}
	return n
}

func write(pid int, at uint64, b []byte) error {
	local, remote := vectors(at, b)
	n, err := unix.ProcessVMWritev(pid, local, remote, 0)
	if err == nil && n < len(b) {
		return io.ErrShortWrite
	}
	return err
}

func vectors(at uint64, b []byte) ([]unix.Iovec, []unix.RemoteIovec) {
	local := unix.Iovec{Base: &b[0]}
	local.SetLen(len(b))
	return []unix.Iovec{local}, []unix.RemoteIovec{{Base: uintptr(at), Len: len(b)}}
}
