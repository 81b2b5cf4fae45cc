// Package mappings forwards to internal/linux/proc, which reads /proc.
//
// Deprecated: drover no longer uses it.
package mappings

import "drover/internal/linux/proc"

// Mapping is a line of /proc/PID/maps.
type Mapping struct {
	Span   string // the address range, as map_files names it
	Perms  string // "rw-s"
	Device uint64 // the file's, as stat(2) has it
	Inode  uint64 // 0 for memory without a file
	Path   string // "" for anonymous memory, in brackets for the kernel's own mappings
}

// WritesFile reports whether writes to the mapping reach the file.
func (m Mapping) WritesFile() bool { return proc.Mapping{Perms: m.Perms}.WritesFile() }

// Shared reports whether others who map the file see what is written to that memory.
func (m Mapping) Shared() bool { return proc.Mapping{Perms: m.Perms}.Shared() }

// Each calls f with each mapping of a process.
func Each(pid int, f func(Mapping)) error { return proc.EachMapping(pid, converted(f)) }

// EachShared calls f with each shared mapping of a process.
func EachShared(pid int, f func(Mapping)) error { return proc.EachSharedMapping(pid, converted(f)) }

func converted(f func(Mapping)) func(proc.Mapping) {
	return func(m proc.Mapping) { f(Mapping{m.Span(), m.Perms, m.Device, m.Inode, m.Path}) }
}
