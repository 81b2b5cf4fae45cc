// Package mappings reads which files a process has mapped, line by line: a process may have tens of thousands of
// mappings with long names.
package mappings

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Mapping is a line of /proc/PID/maps.
type Mapping struct {
	Span   string // the address range, as map_files names it
	Perms  string // "rw-s"
	Device uint64 // the file's, as stat(2) has it
	Inode  uint64 // 0 for memory without a file
	Path   string // "" for anonymous memory, in brackets for the kernel's own mappings
}

// WritesFile reports whether writes to the mapping reach the file.
func (m Mapping) WritesFile() bool {
	return m.Shared() && m.Perms[1] == 'w'
}

// Shared reports whether others who map the file see what is written to that memory.
func (m Mapping) Shared() bool { return len(m.Perms) == 4 && m.Perms[3] == 's' }

// longest is how much of a line is read. A path may be longer: it is cut off.
const longest = 64 << 10

// Each calls f with each mapping of a process.
func Each(pid int, f func(Mapping)) error {
	return read(pid, func(maps io.Reader) error { return each(maps, f) })
}

// EachShared calls f with each shared mapping of a process. It does not parse the others.
func EachShared(pid int, f func(Mapping)) error {
	shared := func(line []byte) bool {
		_, perms, _ := bytes.Cut(line, []byte(" "))
		return len(perms) > 3 && perms[3] == 's'
	}
	return read(pid, func(maps io.Reader) error { return eachWanted(maps, shared, f) })
}

func read(pid int, f func(maps io.Reader) error) error {
	maps, err := os.Open("/proc/" + strconv.Itoa(pid) + "/maps")
	if err != nil {
		return err
	}
	defer maps.Close()
	return f(maps)
}

func each(maps io.Reader, f func(Mapping)) error {
	return eachWanted(maps, func([]byte) bool { return true }, f)
}

var readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, longest) }}

func eachWanted(maps io.Reader, wanted func(line []byte) bool, f func(Mapping)) error {
	lines, _ := readers.Get().(*bufio.Reader)
	defer readers.Put(lines)
	lines.Reset(maps)
	for {
		line, more, err := lines.ReadLine()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if wanted(line) {
			if m, ok := parse(string(line)); ok {
				f(m)
			}
		}
		for more && err == nil {
			_, more, err = lines.ReadLine()
		}
	}
}

// parse reads a line: address perms offset device inode path.
func parse(line string) (m Mapping, ok bool) {
	f := strings.SplitN(line, " ", 6)
	if len(f) < 5 {
		return m, false
	}
	from, to, _ := strings.Cut(f[0], "-")
	m = Mapping{Span: strings.TrimLeft(from, "0") + "-" + strings.TrimLeft(to, "0"), Perms: f[1]}
	major, minor, _ := strings.Cut(f[3], ":")
	high, _ := strconv.ParseUint(major, 16, 32)
	low, _ := strconv.ParseUint(minor, 16, 32)
	m.Device = unix.Mkdev(uint32(high), uint32(low))
	m.Inode, _ = strconv.ParseUint(f[4], 10, 64)
	if len(f) == 6 {
		m.Path = strings.ReplaceAll(strings.TrimLeft(f[5], " "), `\012`, "\n")
	}
	return m, true
}
