// Package proc owns the reading of /proc/PID: which processes there are (list.go), their stat (stat.go), status and
// fdinfo (fields.go), mappings (maps.go), descriptors (fd.go), namespaces and cgroups (namespace.go). Start with Path.
//
// Some of it runs while a tree is frozen, and a process decides how long its files are. So long files are read line by
// line or cut off. A function that returns no error gives an empty result for a process that has ended.
package proc

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
	"os"
	"strconv"
	"strings"
	"sync"

	"drover/internal/linux/osfile"
)

// These constants can be passed in place of a pid. They work even if /proc belongs to another pid namespace than the
// caller's.
const (
	Self       = math.MinInt + iota // the calling process; its namespaces are those of its first thread
	ThisThread                      // the calling thread
)

// Path returns the path of a file of a process or thread, such as "root" or "ns/net".
func Path(pid int, file string) string {
	switch pid {
	case Self:
		return "/proc/self/" + file
	case ThisThread:
		return "/proc/thread-self/" + file
	}
	return "/proc/" + strconv.Itoa(pid) + "/" + file
}

const (
	// headSize is how much of a long file is read. It is enough for two paths on a command line, and for a descriptor's
	// fdinfo without the lists at its end.
	headSize = 16 << 10
	// longestLine is how much of a line is read. A mapping's path may be longer: it is cut off.
	longestLine = 64 << 10
	// whole is the limit for files whose size the kernel bounds.
	whole = math.MaxInt64
)

// Head reads the first 16 KiB of a file of a process. It is for files that a process can make as long as it likes,
// such as its command line.
func Head(pid int, file string) ([]byte, error) {
	text, err := read(Path(pid, file), headSize)
	return []byte(text), err
}

// InCall reports whether a thread waits in the system call with that number.
func InCall(pid, tid, number int) bool {
	text, _ := read(threadPath(pid, tid, "syscall"), headSize) // one that has ended is in none
	return strings.HasPrefix(text, strconv.Itoa(number)+" ")
}

var (
	buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}
	readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, longestLine) }}
)

// read returns a file's text, up to a limit.
func read(path string, limit int64) (string, error) {
	f, err := osfile.OpenPlain(path, os.O_RDONLY, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	b, _ := buffers.Get().(*bytes.Buffer)
	defer buffers.Put(b)
	b.Reset()
	_, err = b.ReadFrom(io.LimitReader(f, limit))
	return b.String(), err
}

// eachLine calls f with each line of a file, until it returns false. The line is valid only during the call.
func eachLine(path string, f func(line []byte) bool) error {
	file, err := osfile.OpenPlain(path, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	return scan(file, f)
}

// scan does the work of eachLine on an open file.
func scan(text io.Reader, f func(line []byte) bool) error {
	lines, _ := readers.Get().(*bufio.Reader)
	defer readers.Put(lines)
	lines.Reset(text)
	for cutOff := false; ; {
		line, more, err := lines.ReadLine()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil || !cutOff && !f(line) {
			return err
		}
		cutOff = more
	}
}
