// Package stat forwards to internal/proc, which reads /proc.
//
// Deprecated: drover no longer uses it.
package stat

import "drover/internal/proc"

// Process is one process, as this host sees it.
type Process = proc.Process

// Read reads a process's stat. A missing process gives fs.ErrNotExist, or ESRCH while it is exiting.
func Read(pid int) (Process, error) { return proc.Stat(pid) }

// Parse parses a stat line.
func Parse(line string) (p Process, ok bool) { return proc.ParseStat(line) }

// Head reads the first 16 KiB of a file in /proc/PID.
func Head(pid int, file string) ([]byte, error) { return proc.Head(pid, file) }
