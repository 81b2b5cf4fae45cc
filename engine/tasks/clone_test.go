package tasks

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"drover/engine/image"
	"drover/testenv/testseed/property"
)

func TestAFilterMustAllowTheCallInWhichClonesWait(t *testing.T) {
	denying := func(call uint32) image.Filter {
		const load, equal, end = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
		code, _ := binary.Append(nil, binary.LittleEndian, []unix.SockFilter{
			{Code: load, K: 4}, {Code: equal, K: unix.AUDIT_ARCH_X86_64, Jf: 2}, {Code: load}, {Code: equal, K: call, Jf: 1},
			{Code: end, K: unix.SECCOMP_RET_KILL_PROCESS}, {Code: end, K: unix.SECCOMP_RET_ALLOW},
		})
		return image.Filter{Code: code}
	}
	for name, c := range map[string]struct {
		filters []image.Filter
		want    bool
	}{
		"none": {nil, true}, "of another call": {[]image.Filter{denying(1)}, true},
		"the second forbids it": {[]image.Filter{denying(1), denying(Park)}, false}, "torn": {[]image.Filter{{Code: []byte{1, 2, 3}}}, false},
	} {
		if got := MayPark(c.filters); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// openFile is what a descriptor has in the model of a kernel.
type openFile struct {
	name        string
	closeOnExec bool
}

// play makes a list's calls on a table of descriptors.
func play(t *rapid.T, l *CallList, table map[int]openFile) {
	for i, c := range l.calls {
		a := c.args
		file, isOpen := table[int(a[0])]
		switch c.number {
		case unix.SYS_OPENAT, unix.SYS_SIGNALFD4, unix.SYS_EPOLL_CREATE1, unix.SYS_PIDFD_GETFD, unix.SYS_RECVMSG:
			fd := 0
			for table[fd].name != "" {
				fd++
			}
			if table[fd], isOpen = (openFile{name: "own"}), true; uint64(fd) != l.wants[i] && c.number != unix.SYS_RECVMSG {
				t.Fatalf("call %d returns %d, and is expected to return %d", i, fd, l.wants[i])
			}
		case unix.SYS_DUP3:
			table[int(a[1])], isOpen = openFile{file.name, a[2] != 0}, isOpen && a[0] != a[1]
		case unix.SYS_FCNTL:
			table[int(a[0])] = openFile{file.name, a[2] != 0}
		case unix.SYS_CLOSE:
			delete(table, int(a[0]))
		case unix.SYS_CLOSE_RANGE:
			isOpen = true
			maps.DeleteFunc(table, func(fd int, _ openFile) bool { return a[0] <= uint64(fd) && uint64(fd) <= a[1] })
		}
		if !isOpen {
			t.Fatalf("call %d fails: %v", i, c)
		}
	}
}

func TestAForkGetsExactlyItsDescriptors(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		numbers := rapid.SliceOfNDistinct(rapid.IntRange(0, 15), 3, 12, rapid.ID)
		theirs := numbers.Draw(t, "the script's two descriptors, and the parent's")
		s, parent, fork := &Script{place: Place{File: theirs[0], Socket: theirs[1]}}, &image.Origin{CloseOnExec: map[int]bool{}}, &image.Fork{Threads: []image.Thread{{}}}
		table, want := map[int]openFile{theirs[0]: {name: "placeholder"}, theirs[1]: {name: "socket"}, 16: {name: "CRIU's"}}, map[int]openFile{}
		for _, fd := range theirs[2:] {
			parent.CloseOnExec[fd] = rapid.Bool().Draw(t, "flag")
			table[fd] = openFile{fmt.Sprint("the parent's ", fd), parent.CloseOnExec[fd]}
		}
		carried, marks := CarriedSockets{}, map[bool]image.Marks{true: image.CloseOnExec}
		for _, fd := range slices.Sorted(slices.Values(numbers.Draw(t, "the fork's"))) {
			d, name := image.ForkDescriptor{FD: fd, Parent: -1, CloseOnExec: rapid.Bool().Draw(t, "flag")}, "own"
			switch rapid.IntRange(0, 6).Draw(t, "kind") {
			case 0:
				d.File = &image.RegularFile{Name: "/data"}
			case 1:
				d.Signalfd = &image.Signalfd{}
			case 2:
				name, d.CloseOnExec = "placeholder", false
			case 3:
				carried.Sockets = append(carried.Sockets, Socket{FD: fd, Marks: marks[d.CloseOnExec]})
			case 4:
				carried.Epolls = append(carried.Epolls, image.Epoll{FD: fd, Marks: marks[d.CloseOnExec]})
			default:
				d.Parent = rapid.SampledFrom(theirs[2:]).Draw(t, "inherited")
				name = table[d.Parent].name
			}
			fork.Descriptors, want[fd] = append(fork.Descriptors, d), openFile{name, d.CloseOnExec}
		}
		l := &CallList{}
		s.place.Carried = map[int]CarriedSockets{0: carried}
		s.openDescriptors(l, s.inheritDescriptors(l, parent, fork), fork)
		if play(t, l, table); !maps.Equal(table, want) {
			t.Fatalf("it has %v, want %v", table, want)
		}
	})
}
