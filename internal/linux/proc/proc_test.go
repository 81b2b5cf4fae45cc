package proc

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

const noPid = 1 << 30

func TestAFieldIsFoundByItsWholeKey(t *testing.T) {
	const f = Fields("Name:\tPid: 9\nState:\tD (disk sleep)\nPPid:\t7\nPid:\t42\nGroups:\t4 27 \nNSpid:\t42\t3\t1\nRssAnon:\t     8 kB\n" +
		"VmSwap:\t     4 kB\nSeccomp_filters:\t3\nSeccomp:\t2\nCapBnd:\t800001ffffffffff\nflags:\t02100002\n")
	for name, ok := range map[string]bool{
		"a key that others end in":   f.Int("Pid") == 42,
		"a key that others begin in": f.Int("Seccomp") == 2,
		"the first word":             f.First("State") == "D",
		"words":                      slices.Equal(f.Words("Groups"), []string{"4", "27"}),
		"the last number":            f.Last("NSpid") == 1 && f.Last("Groups") == 27 && f.Last("PPid") == 7,
		"sizes":                      f.Bytes("VmSwap") == 4<<10 && f.Anonymous() == 12<<10,
		"bits":                       f.Bits("CapBnd") == 0x800001ffffffffff,
		"flags":                      f.OpenFlags() == 0o2100002,
		"a missing key":              f.Value("Vm") == "" && f.Int("Vm") == 0 && f.Last("Vm") == 0 && f.Bits("Vm") == 0,
	} {
		if !ok {
			t.Errorf("%s: read wrongly", name)
		}
	}
}

func TestThisProcessAndItsThreadsAreListed(t *testing.T) {
	if all, err := All(); err != nil || !slices.Contains(all, os.Getpid()) {
		t.Errorf("the processes are %v, %v", all, err)
	}
	if tids, err := Threads(Self); err != nil || tids[0] != os.Getpid() {
		t.Errorf("the threads are %v, %v", tids, err)
	}
	if n := len(slices.Collect(ThreadStatuses([]int{noPid, Self}))); n < 2 {
		t.Errorf("%d threads have a status", n)
	}
	if !HasThread(Self, func(t Process) bool { return t.Pid == os.Getpid() }) {
		t.Error("the first thread has no stat")
	}
	own := Namespace(ThisThread, "net")
	if pids := []int{Self, noPid}; !InNamespace(pids, "net", own) || InNamespace(pids, "net", "net:[1]") {
		t.Errorf("this process is not told to be in %q alone", own)
	}
}

func TestAProcessThatHasEndedHasNothing(t *testing.T) {
	if Status(noPid) != "" || FDInfo(noPid, 0) != "" || Namespace(noPid, "net") != "" || InnerPid(noPid) != noPid ||
		Children(noPid) != nil || slices.Collect(Descriptors(noPid)) != nil || slices.Collect(Mappings(noPid)) != nil {
		t.Error("it has something")
	}
	_, status := ReadStatus(noPid)
	_, threads := Threads(noPid)
	_, names := DescriptorNames(noPid)
	for i, err := range []error{status, threads, names, EachMapping(noPid, nil)} {
		if !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("error %d is %v", i, err)
		}
	}
}

func TestDescriptorsSayWhereTheyLead(t *testing.T) {
	path := filepath.Join(t.TempDir(), strings.Repeat("long", 50))
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	socket, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(socket)
	var st unix.Stat_t
	if err := unix.Fstat(socket, &st); err != nil {
		t.Fatal(err)
	}
	found := 0
	for d := range Descriptors(noPid, Self) {
		if inode, is := SocketInode(d.Object()); is && inode == st.Ino && d.FD == socket {
			found++
		}
		if d.Target() == path && d.Object() == "" && FDInfo(d.Pid, d.FD).OpenFlags()&unix.O_ACCMODE == unix.O_WRONLY {
			found++
		}
	}
	if found != 2 {
		t.Errorf("%d of the file and the socket are found", found)
	}
	for range Descriptors(Self, Self) {
		break // going on after this would panic
	}
}

func TestOnlyTheHeadOfAnEndlessFileIsRead(t *testing.T) {
	if text, err := read("/dev/zero", headSize); err != nil || len(text) != headSize {
		t.Errorf("%d bytes, %v", len(text), err)
	}
}

func TestALineOfMapsIsParsedWithOneAllocation(t *testing.T) {
	line := []byte("00400000-00402000 r-xs 00003000 103:0a 12      /a b (deleted)")
	var got Mapping
	parse := parsed(func(m Mapping) bool { got = m; return true })
	if n := testing.AllocsPerRun(10, func() { parse(line) }); n > 1 {
		t.Errorf("%v allocations", n)
	}
	want := Mapping{0x400000, 0x402000, "r-xs", 0x3000, unix.Mkdev(0x103, 0xa), 12, "/a b (deleted)"}
	if got != want || got.Span() != "400000-402000" {
		t.Errorf("got %+v at %s", got, got.Span())
	}
}
