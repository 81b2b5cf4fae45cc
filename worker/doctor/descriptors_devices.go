package doctor

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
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

// openDevices collects the facts about the devices and terminals that a tree has open or mapped.
type openDevices struct {
	Tuns []check.Owner // processes that have /dev/net/tun open

	tree       *check.Tree
	undumpable []check.Owner          // What is the device's path
	terminals  []check.Owner          // terminals whose other side is outside the tree; What is the path
	masters    map[string]bool        // pseudo-terminals whose master side the tree has, by "/dev/pts/N"
	ptys       map[string]check.Owner // pseudo-terminals whose slave side the tree has, by "/dev/pts/N"
}

// newDevices returns an empty collection for a tree.
func newDevices(tree *check.Tree) *openDevices {
	return &openDevices{tree: tree, masters: map[string]bool{}, ptys: map[string]check.Owner{}}
}

// Note classifies a device that a process has open or mapped. link leads to it through /proc, and info is the
// descriptor's fdinfo, or "" for a mapping.
func (src *openDevices) Note(p *check.Process, link, path, info string, st unix.Stat_t) {
	major, minor := unix.Major(st.Rdev), unix.Minor(st.Rdev)
	switch {
	case major == majorMemory && minor != minorMemoryMem && minor != minorMemoryPort:
	case major == majorMisc && minor == minorTun:
		src.Tuns = append(src.Tuns, p.Owns(path))
	case major == majorTTYAux && minor == minorPTMX:
		if n := proc.Fields(info).Words("tty-index"); len(n) == 1 {
			src.masters["/dev/pts/"+n[0]] = true
		}
	case major == majorTTYAux && minor == minorOwnTTY && isControlling(p, link): // FindTerminals handles controlling terminals
	case major >= majorPTYSlave && major <= majorPTYLast:
		if slave, hungUp := strings.CutSuffix(path, check.DeletedMark); hungUp {
			src.masters[slave] = true // the master is closed, and CRIU makes a temporary one
		} else if src.ptys[slave].Comm == "" {
			src.ptys[slave] = p.Owns(slave)
		}
	case major == majorTTY, major == majorTTYAux:
		src.terminals = append(src.terminals, p.Owns(path))
	default:
		src.undumpable = append(src.undumpable, p.Owns(path))
	}
}

// isControlling reports whether a descriptor of /dev/tty, given by its link in /proc, still stands for the process's
// controlling terminal. A restore can open no other under that name.
func isControlling(p *check.Process, link string) bool {
	number, _ := strconv.Atoi(filepath.Base(link))
	fd, err := osfile.DuplicateFrom(p.Pid, number)
	if err != nil {
		return true // closed meanwhile
	}
	defer unix.Close(fd)
	device, err := unix.IoctlGetUint32(fd, unix.TIOCGDEV)
	return err == nil && int(device) == p.TTY
}

// FindTerminals finds terminals whose master side is outside the tree, and so cannot move.
func (src *openDevices) FindTerminals() {
	if !src.tree.HasOwnMounts() {
		src.tree.Inv.Terminals = slices.Sorted(maps.Keys(src.masters))
	}
	for slave, o := range src.ptys {
		if !src.masters[slave] {
			src.terminals = append(src.terminals, o)
		}
	}
	for _, p := range src.tree.Procs {
		if p.TTY == 0 || len(src.terminals) > 0 {
			continue
		}
		if slave := terminalName(p.TTY); !src.masters[slave] {
			src.terminals = append(src.terminals, p.Owns(slave))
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

// Check refuses each device that CRIU cannot dump.
func (src *openDevices) Check(f *check.Findings) {
	f.RefuseEach("devices", src.undumpable, nil, "close the device before the move; a GPU needs a CRIU plugin that drover does not use", "device %s cannot be dumped: %s")
}

// CheckTerminals refuses a tree that uses a terminal which stays on this host.
func (src *openDevices) CheckTerminals(f *check.Findings) (refused bool) {
	if len(src.terminals) == 0 {
		return false
	}
	fix := "start it without one: setsid PROGRAM </dev/null >LOG 2>&1"
	if src.tree.Spec.IsContainer() {
		fix = "start it without --tty"
	}
	f.Refuse("terminal", fix, "process %s uses terminal %s, which shows on this host", src.terminals[0], src.terminals[0].What)
	return true
}

// takenTerminals returns those of a tree's pseudo-terminals whose numbers are in use on this host.
func takenTerminals(inv workerapi.Inventory) (taken []string) {
	for _, name := range inv.Terminals {
		if _, err := os.Lstat(filepath.Join("/dev/pts", filepath.Base(name))); err == nil {
			taken = append(taken, name)
		}
	}
	return taken
}

// checkTakenTerminals refuses a target on which CRIU could not give the tree's terminals their numbers.
func checkTakenTerminals(f *check.Findings, taken []string) {
	if len(taken) > 0 {
		f.Refuse("terminal", "log out there, or start the service with `drover run NAME -- COMMAND`, which gives it terminals of its own",
			"the service's terminals are taken here: %s", check.Some(taken))
	}
}
