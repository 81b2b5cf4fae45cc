package proc

import (
	"bytes"
	"io"
	"iter"
	"os"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/oldkernel"
)

// ScanSlice limits the pages per PAGEMAP_SCAN while CRIU dumps a process. A scan holds the mmap lock, which blocks
// CRIU's parasite in mmap(2) and mprotect(2).
const ScanSlice = 8192

// Mapping is a line of /proc/PID/maps. A process may have tens of thousands, with long names.
type Mapping struct {
	Start, End uint64
	Perms      string // "rw-s"
	Offset     uint64 // in the file, in bytes
	Device     uint64 // the file's, as stat(2) has it
	Inode      uint64 // 0 for memory without a file
	Path       string // "" for anonymous memory, in brackets for the kernel's own mappings
}

// Shared reports whether others who map the file see what is written to that memory.
func (m Mapping) Shared() bool { return len(m.Perms) == 4 && m.Perms[3] == 's' }

// WritesFile reports whether writes to the mapping reach the file.
func (m Mapping) WritesFile() bool { return m.Shared() && m.Perms[1] == 'w' }

// Executable reports whether the mapping may hold code.
func (m Mapping) Executable() bool { return strings.Contains(m.Perms, "x") }

// Span returns the address range, as map_files names it.
func (m Mapping) Span() string {
	b := strconv.AppendUint(make([]byte, 0, 33), m.Start, 16)
	return string(strconv.AppendUint(append(b, '-'), m.End, 16))
}

// EachMapping calls f with each mapping of a process.
func EachMapping(pid int, f func(Mapping)) error {
	return eachLine(Path(pid, "maps"), parsed(func(m Mapping) bool { f(m); return true }))
}

// EachSharedMapping calls f with each shared mapping of a process. It does not parse the others.
func EachSharedMapping(pid int, f func(Mapping)) error {
	parse := parsed(func(m Mapping) bool { f(m); return true })
	return eachLine(Path(pid, "maps"), func(line []byte) bool {
		_, perms, _ := bytes.Cut(line, []byte(" "))
		return len(perms) < 4 || perms[3] != 's' || parse(line)
	})
}

// Mappings yields the mappings of a process. It reads no further than its caller asks.
func Mappings(pid int) iter.Seq[Mapping] {
	return func(yield func(Mapping) bool) { _ = eachLine(Path(pid, "maps"), parsed(yield)) }
}

// ParseMappings yields the mappings in a text like /proc/PID/maps.
func ParseMappings(maps io.Reader) iter.Seq[Mapping] {
	return func(yield func(Mapping) bool) { _ = scan(maps, parsed(yield)) }
}

// parsed turns a function of mappings into one of lines.
func parsed(f func(Mapping) bool) func(line []byte) bool {
	return func(line []byte) bool {
		m, ok := parseMapping(string(line))
		return !ok || f(m)
	}
}

// parseMapping parses a line: address perms offset device inode path.
func parseMapping(line string) (m Mapping, ok bool) {
	var f [5]string
	for i := range f {
		f[i], line, _ = strings.Cut(line, " ")
	}
	m.Start, m.End, ok = ParseSpan(f[0])
	major, minor, _ := strings.Cut(f[3], ":")
	high, _ := strconv.ParseUint(major, 16, 32)
	low, _ := strconv.ParseUint(minor, 16, 32)
	m.Perms, m.Device = f[1], unix.Mkdev(uint32(high), uint32(low))
	m.Offset, _ = strconv.ParseUint(f[2], 16, 64)
	m.Inode, _ = strconv.ParseUint(f[4], 10, 64)
	m.Path = strings.ReplaceAll(strings.TrimLeft(line, " "), `\012`, "\n")
	return m, ok && f[4] != ""
}

// ParseSpan parses the address range at the start of a line of maps or smaps.
func ParseSpan(line string) (start, end uint64, ok bool) {
	span, _, _ := strings.Cut(line, " ")
	from, to, both := strings.Cut(span, "-")
	start, err1 := strconv.ParseUint(from, 16, 64)
	end, err2 := strconv.ParseUint(to, 16, 64)
	return start, end, both && err1 == nil && err2 == nil
}

// Reservations returns a process's private anonymous mappings that allow no access and have no page. It may miss some.
// The kernel visits every page for it.
func Reservations(pid int) (all []Mapping) {
	var m Mapping
	empty := 0 // of m's lines Rss and Swap
	_ = eachLine(Path(pid, "smaps"), func(line []byte) bool {
		switch name, value, _ := bytes.Cut(line, []byte(" ")); {
		case !bytes.HasSuffix(name, []byte(":")):
			m, _ = parseMapping(string(line))
			empty = 0
		case (string(name) == "Rss:" || string(name) == "Swap:") && string(bytes.TrimSpace(value)) == "0 kB":
			if empty++; empty == 2 && m.Perms == "---p" && m.Inode == 0 {
				all = append(all, m)
			}
		}
		return true
	})
	return all
}

// HasVMFlag reports whether a process has a mapping with that flag among the VmFlags of its smaps. The kernel visits
// every page for it.
func HasVMFlag(pid int, flag string) (bool, error) {
	smaps, err := os.Open(Path(pid, "smaps"))
	if err != nil {
		return false, err
	}
	defer smaps.Close()
	return flagged(smaps, flag)
}

func flagged(smaps io.Reader, flag string) (has bool, err error) {
	err = scan(smaps, func(line []byte) bool {
		flags, ok := bytes.CutPrefix(line, []byte("VmFlags:"))
		has = ok && slices.Contains(strings.Fields(string(flags)), flag)
		return !has
	})
	return has, err
}

// Layout looks up single mappings of a process, without listing them all. It refers to the address space that the
// process had when the Layout was opened.
type Layout struct{ maps *os.File }

// OpenLayout opens the layout of a process. The caller closes it.
func OpenLayout(pid int) (Layout, error) {
	f, err := os.Open(Path(pid, "maps"))
	return Layout{f}, err
}

// Close releases the Layout. It may be called on the zero value.
func (l Layout) Close() { l.maps.Close() }

// Extent is where a mapping lies.
type Extent struct {
	Start, End uint64
	Shared     bool
}

// Across returns the mapping that has pages on both sides of an address. It finds none before Linux 6.11.
func (l Layout) Across(addr uint64) (Extent, bool) {
	if oldkernel.Lacks(6, 11) {
		return Extent{}, false
	}
	const procmapQuery, mayShare = 0xc0686611, 1 << 3 // include/uapi/linux/fs.h
	q := struct {
		size, _, addr, start, end, flags uint64
		_                                [7]uint64
	}{addr: addr}
	q.size = uint64(unsafe.Sizeof(q))
	_, _, errno := unix.Syscall(unix.SYS_IOCTL, l.maps.Fd(), procmapQuery, uintptr(unsafe.Pointer(&q)))
	return Extent{q.start, q.end, q.flags&mayShare != 0}, errno == 0 && q.start != addr
}
