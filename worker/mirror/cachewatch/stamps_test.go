package cachewatch

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func statOf(t *testing.T, f *os.File) (st unix.Stat_t) {
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		t.Fatal(err)
	}
	return st
}

func TestStampsThatDoNotComeAreNotTrusted(t *testing.T) {
	memory, disk := disks(t)
	for dir, want := range map[*os.File]string{memory: "is not ext4", disk: "was not reported"} {
		if _, err := OpenStamps(dir, statOf(t, disk).Dev+1<<40); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if shared.listener != nil {
			t.Error("the programs are still in the kernel")
		}
	}
}

func TestStampsSayWhenSomeAreMissing(t *testing.T) {
	_, disk := disks(t)
	s, err := OpenStamps(disk, statOf(t, disk).Dev)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for what, do := range map[string]func(uint64){
		"the ring is full":  func(uint64) { disk.Chmod(0o755) },
		"they are too many": s.addLocked,
	} {
		s.listener.mu.Lock() // nobody drains the ring
		for i := range uint64(mostStamped + 1) {
			do(i)
		}
		s.listener.mu.Unlock()
		if _, complete := s.Take(); complete {
			t.Errorf("%s, and none is said to be missing", what)
		}
	}
}
