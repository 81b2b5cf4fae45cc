// Package stat forwards to internal/linux/proc, which reads /proc.
//
// Deprecated: drover no longer uses it.
package stat

import "drover/internal/linux/proc"

// Process is one process, as this host sees it.
type Process proc.Process

// Zombie reports whether the process has exited but was not reaped.
func (p Process) Zombie() bool { return proc.Process(p).Zombie() }

// Read reads a process's stat. A missing process gives fs.ErrNotExist, or ESRCH while it is exiting.
func Read(pid int) (Process, error) {
	p, err := proc.Stat(pid)
	return Process(p), err
}

// Parse parses a stat line.
func Parse(line string) (Process, bool) {
	p, ok := proc.ParseStat(line)
	return Process(p), ok
}

// Head reads the first 16 KiB of a file in /proc/PID.
func Head(pid int, file string) ([]byte, error) { return proc.Head(pid, file) }
