package taskstate

import (
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

// keyAllocator is a Caller that allocates and frees protection keys as the kernel does.
type keyAllocator struct{ taken uint16 }

func (a *keyAllocator) Call(number uint64, args ...uint64) (int64, error) {
	switch number {
	case unix.SYS_PKEY_ALLOC:
		for key := range 16 {
			if a.taken&(1<<key) == 0 {
				a.taken |= 1 << key
				return int64(key), nil
			}
		}
		return 0, unix.ENOSPC
	case unix.SYS_PKEY_FREE:
		a.taken &^= 1 << args[0]
	}
	return 0, nil
}

func (*keyAllocator) Store([]byte) (uint64, error) { return 0, unix.ENOSYS }

func TestACopyGetsExactlyTheKeysOfItsSource(t *testing.T) {
	for _, c := range []struct {
		name         string
		source       Process
		before, want uint16 // want is 0 if the restore must fail
	}{
		{"with gaps", Process{Keys: 0b101000}, 1, 0b101001},
		{"all", Process{Keys: 0xfffe}, 1, 0xffff},
		{"a mapping keeps a freed one", Process{Keys: 0b10, Mappings: []Mapping{{Key: 4}}}, 1, 0b11},
		{"beside the key for executable memory", Process{Keys: 0b100}, 0b11, 0b111},
		{"one is taken", Process{Keys: 0b10}, 0b11, 0},
		{"the processor has none", Process{Keys: 0b10}, 0xffff, 0},
	} {
		kernel := &keyAllocator{c.before}
		if err := c.source.Restore(kernel, os.Getpid()); (err != nil) != (c.want == 0) || err == nil && kernel.taken != c.want {
			t.Errorf("%s: the copy has the keys %#b, want %#b; the error is %v", c.name, kernel.taken, c.want, err)
		}
	}
}

func TestOnlyABanThatAllProcessesHaveNeedsNoImage(t *testing.T) {
	const ban, alone = unix.PR_MDWE_REFUSE_EXEC_GAIN, unix.PR_MDWE_REFUSE_EXEC_GAIN | unix.PR_MDWE_NO_INHERIT
	for _, c := range []struct {
		bans []uint64
		want int
	}{{[]uint64{0, 0}, 0}, {[]uint64{ban, ban}, 0}, {[]uint64{ban, 0}, 1}, {[]uint64{alone, ban}, 2}} {
		var all []Process
		for _, flags := range c.bans {
			all = append(all, Process{DenyWriteExec: flags})
		}
		if got := Special(all); len(got) != c.want {
			t.Errorf("with the bans %v the image has %+v", c.bans, got)
		}
	}
}

func TestOnlyTheFilesOfOtherThreadsAreRefused(t *testing.T) {
	entries, err := os.ReadDir("/proc/self/task")
	if err != nil {
		t.Fatal(err)
	}
	first, _ := os.Readlink("/proc/self")
	other := entries[slices.IndexFunc(entries, func(e os.DirEntry) bool { return e.Name() != first })].Name() // Go always has some
	for path, want := range map[string]bool{
		"/proc/" + first + "/stat": false, "/proc/" + first + "/task": false, "/proc/" + first + "/task/" + first + "/stat": false,
		"/proc/" + first + "/task/" + other: true, "/proc/" + first + "/task/" + other + "/stat": true, "/proc/" + other + "/stat": true,
		"/proc/stat": false, "/srv/1/task/2": false,
	} {
		if got := IsThreadFile(os.Getpid(), path); got != want {
			t.Errorf("%s is refused: %t", path, got)
		}
	}
}
