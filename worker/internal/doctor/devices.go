package doctor

import (
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// Device numbers from the kernel's Documentation/admin-guide/devices.txt.
const (
	majorMemory     = 1 // null, zero, full, random, …
	majorTTY        = 4
	majorTTYAux     = 5 // tty, console, ptmx
	majorMisc       = 10
	majorPTYSlave   = 136
	majorPTYLast    = 143
	minorTun        = 200
	minorOwnTTY     = 0
	minorPTMX       = 2
	minorMemoryMem  = 1
	minorMemoryPort = 4
)

// device notes a device that a process has open or mapped.
func (l *inspection) device(p *process, link, path, info string, st unix.Stat_t) {
	l.suspectCovered(p, link, path)
	major, minor := unix.Major(st.Rdev), unix.Minor(st.Rdev)
	switch {
	case major == majorMemory && minor != minorMemoryMem && minor != minorMemoryPort:
	case major == majorMisc && minor == minorTun:
		l.seen.tuns = append(l.seen.tuns, p.has(path))
	case major == majorTTYAux && minor == minorPTMX:
		if n := proc.Fields(info).Words("tty-index"); len(n) == 1 {
			l.masters["/dev/pts/"+n[0]] = true
		}
	case major == majorTTYAux && minor == minorOwnTTY && isControlling(p, link): // lookAtTerminals judges that one
	case major >= majorPTYSlave && major <= majorPTYLast:
		if slave, hungUp := strings.CutSuffix(path, deletedMark); hungUp {
			l.masters[slave] = true // nobody has it any more, and CRIU makes one for a moment
		} else if l.ptys[slave].comm == "" {
			l.ptys[slave] = p.has(slave)
		}
	case major == majorTTY, major == majorTTYAux:
		l.seen.terminals = append(l.seen.terminals, p.has(path))
	default:
		l.seen.devices = append(l.seen.devices, p.has(path))
	}
}

// isControlling reports whether a descriptor of /dev/tty, given by its link in /proc, still stands for the process's
// controlling terminal. A restore can open no other under that name.
func isControlling(p *process, link string) bool {
	number, _ := strconv.Atoi(filepath.Base(link))
	fd, err := osfile.DuplicateFrom(p.pid, number)
	if err != nil {
		return true // closed meanwhile
	}
	defer unix.Close(fd)
	device, err := unix.IoctlGetUint32(fd, unix.TIOCGDEV)
	return err == nil && int(device) == p.tty
}

// lookAtTerminals finds terminals whose master side is outside the tree, and so cannot move.
func (l *inspection) lookAtTerminals() {
	if !l.hasOwnMounts() {
		l.inv.Terminals = slices.Sorted(maps.Keys(l.masters))
	}
	for slave, o := range l.ptys {
		if !l.masters[slave] {
			l.seen.terminals = append(l.seen.terminals, o)
		}
	}
	for _, p := range l.procs {
		if p.tty == 0 || len(l.seen.terminals) > 0 {
			continue
		}
		if slave := terminalName(p.tty); !l.masters[slave] {
			l.seen.terminals = append(l.seen.terminals, p.has(slave))
		}
	}
}

// terminalName returns the path of a controlling terminal from its number in /proc/PID/stat.
func terminalName(tty int) string {
	major, minor := tty>>8&0xfff, tty&0xff|tty>>12&0xfff00
	if major >= majorPTYSlave && major <= majorPTYLast {
		return "/dev/pts/" + strconv.Itoa((major-majorPTYSlave)*256+minor)
	}
	return "/dev/tty" + strconv.Itoa(minor)
}
