package cachewatch

import (
	"os"
	"strings"
	"testing"
)

func TestStampsThatDoNotComeAreNotTrusted(t *testing.T) {
	memory, disk := disks(t)
	all := ofStamps
	defer func() { ofStamps = all }()
	ofStamps = nil
	for dir, want := range map[*os.File]string{memory: "is not ext4", disk: "was not reported"} {
		if _, err := OpenStamps(dir); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if shared.listener != nil {
			t.Error("the programs are still in the kernel")
		}
	}
}

func TestStampsSayWhenSomeAreMissing(t *testing.T) {
	_, disk := disks(t)
	s, err := OpenStamps(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for what, do := range map[string]func(uint64){
		"the ring is full":  func(uint64) { disk.Chmod(0o755) },
		"they are too many": s.addLocked,
	} {
		s.listener.mu.Lock() // nobody drains the ring
		for i := range uint64(maxStamped + 1) {
			do(i)
		}
		s.listener.mu.Unlock()
		if _, complete := s.Take(); complete {
			t.Errorf("%s, and none is said to be missing", what)
		}
	}
}
