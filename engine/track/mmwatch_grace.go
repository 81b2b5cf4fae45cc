package track

import (
	"errors"
	"fmt"
	"sync"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// The first program that is attached to a kernel function, and the last that is detached, wait for an RCU-tasks grace
// period. The wait cannot be interrupted, and the second holds a mutex that loading a module needs. Before Linux 6.9 the
// grace period waits for the init of each pid namespace that is ending, which waits for all of its processes. This file
// keeps drover out of that cycle.

// ErrNested refuses a process whose pid namespace could end while it waits.
var ErrNested = errors.New("before Linux 6.9 it can hang the kernel outside the host's pid namespace, as in a container")

// StayAttached reports whether the programs stay in the kernel from ProbeMMWatch or the first OpenMMWatch until this process ends.
// They do before Linux 6.9.
func StayAttached() bool { return graceAwaitsNamespaces() }

var graceAwaitsNamespaces = sync.OnceValue(func() bool {
	var name unix.Utsname
	_ = unix.Uname(&name) // it fails only for a bad address
	var major, minor int
	_, _ = fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &major, &minor) // every release begins so
	return major < 6 || major == 6 && minor < 9
})

// checkNamespace returns ErrNested if the end of this process's pid namespace could deadlock with its programs.
func checkNamespace() error {
	const initial = "pid:[4026531836]" // PROC_PID_INIT_INO
	if graceAwaitsNamespaces() && proc.Namespace(proc.ThisThread, "pid") != initial && !anchored() {
		return ErrNested
	}
	return nil
}

// anchorName names the map that announces an anchor. Maps are visible in all namespaces.
const anchorName = "drover_anchor"

// anchor keeps that map from the garbage collector.
var anchor *ebpf.Map

// MMAnchor lets processes in other pid namespaces use OpenMMWatch before Linux 6.9, by attaching programs of its own. Theirs are
// then never the first or the last. It is for the init of a machine with test hosts: the caller must outlive them all.
func MMAnchor() (err error) {
	if !graceAwaitsNamespaces() || anchor != nil {
		return nil
	}
	if _, err = acquire(); err == nil {
		anchor, err = ebpf.NewMap(&ebpf.MapSpec{Name: anchorName, Type: ebpf.Array, KeySize: 4, ValueSize: 4, MaxEntries: 1})
	}
	return err
}

func anchored() bool {
	for id, err := ebpf.MapGetNextID(0); err == nil; id, err = ebpf.MapGetNextID(id) {
		m, err := ebpf.NewMapFromID(id)
		if err != nil {
			continue
		}
		info, err := m.Info()
		if m.Close(); err == nil && info.Name == anchorName {
			return true
		}
	}
	return false
}
