package proc

import (
	"iter"
	"strconv"
	"strings"
)

// Fields is the text of a file with a "key: value" on each line, such as status or fdinfo. A missing key has the
// value "", or 0.
type Fields string

// ReadStatus reads the status of a process or thread (proc_pid_status(5)).
func ReadStatus(pid int) (Fields, error) {
	text, err := read(Path(pid, "status"), whole)
	return Fields(text), err
}

// Status returns the status of a process or thread, "" if it has ended.
func Status(pid int) Fields { return fields(Path(pid, "status"), whole) }

// StatusHead returns the first 16 KiB of a status. Only a process in thousands of groups has more.
func StatusHead(pid int) Fields { return fields(Path(pid, "status"), headSize) }

// ThreadStatus returns the status of a thread of a process, "" if it has ended.
func ThreadStatus(pid, tid int) Fields { return fields(threadPath(pid, tid, "status"), whole) }

// ThreadStatuses yields the status of each thread of the processes.
func ThreadStatuses(pids []int) iter.Seq[Fields] {
	return func(yield func(Fields) bool) {
		for _, pid := range pids {
			tids, _ := Threads(pid)
			for _, tid := range tids {
				if status := ThreadStatus(pid, tid); status != "" && !yield(status) {
					return
				}
			}
		}
	}
}

// MemoryTotals returns a process's smaps_rollup. The kernel visits every page for it.
func MemoryTotals(pid int) Fields { return fields(Path(pid, "smaps_rollup"), whole) }

// HostMemory reads /proc/meminfo (proc_meminfo(5)).
func HostMemory() (Fields, error) {
	text, err := read("/proc/meminfo", whole)
	return Fields(text), err
}

// InnerPid returns a process's pid in its own namespace, which CRIU's images use. It returns pid if the process has
// ended.
func InnerPid(pid int) int {
	if inner := Status(pid).Last("NSpid"); inner != 0 {
		return inner
	}
	return pid
}

func fields(path string, limit int64) Fields {
	text, _ := read(path, limit)
	return Fields(text)
}

// Value returns the rest of the first line with that key.
func (f Fields) Value(key string) string {
	for line := range strings.Lines(string(f)) {
		if rest, ok := strings.CutPrefix(line, key); ok && strings.HasPrefix(rest, ":") {
			return strings.TrimSpace(rest[1:])
		}
	}
	return ""
}

// Words returns the words of a key's value.
func (f Fields) Words(key string) []string { return strings.Fields(f.Value(key)) }

// First returns the first word of a key's value.
func (f Fields) First(key string) string {
	for word := range strings.FieldsSeq(f.Value(key)) {
		return word
	}
	return ""
}

// Int returns the first number of a key's value.
func (f Fields) Int(key string) int {
	n, _ := strconv.Atoi(f.First(key))
	return n
}

// Last returns the last number of a key's value. For NSpid and similar keys, this is the id in the innermost namespace.
func (f Fields) Last(key string) int {
	value := f.Value(key)
	n, _ := strconv.Atoi(value[strings.LastIndexAny(value, " \t")+1:])
	return n
}

// Bytes returns a size that is given in kB.
func (f Fields) Bytes(key string) int64 { return int64(f.Int(key)) << 10 }

// Bits returns a set that is given in hexadecimal, such as one of signals or capabilities.
func (f Fields) Bits(key string) uint64 {
	set, _ := strconv.ParseUint(f.First(key), 16, 64)
	return set
}

// Anonymous returns the bytes of anonymous memory in a status, resident or swapped out.
func (f Fields) Anonymous() int64 { return f.Bytes("RssAnon") + f.Bytes("VmSwap") }

// OpenFlags returns the flags of open(2) in an fdinfo.
func (f Fields) OpenFlags() int {
	flags, _ := strconv.ParseUint(f.First("flags"), 8, 32)
	return int(flags)
}
