package cachewatch

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/oldkernel"
)

// ofStamps are the tracepoints in fs/inode.c that fire when an inode's ctime is set, even to its current value.
var ofStamps = []tracepoint{
	{"inode_set_ctime_to_ts", stamped, 0, "inode"},
	{"ctime_ns_xchg", stamped, 0, "inode"},
	{"ctime_xchg_skip", stamped, 0, "inode"},
}

// maxStamped bounds how many inodes are collected between two calls of Take.
const maxStamped = 1 << 18

// Stamps collects the inodes of one file system whose ctime the kernel sets, for whichever process and under whichever
// name. An event may come just before stat(2) shows the time. Of a new file only the directory is reported.
type Stamps struct {
	listener *listener
	key      key             // has no inode
	inodes   map[uint64]bool // nil if some are missing
	lost     uint64          // the number of lost events at the last count
}

// OpenStamps begins to collect on the file system of a directory. It fails where events cannot be had or trusted.
func OpenStamps(dir *os.File) (*Stamps, error) {
	if oldkernel.Lacks(6, 13) {
		return nil, errors.New("the events for times of files need Linux 6.13")
	}
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(dir.Fd()), &fs); err != nil {
		return nil, err
	}
	if _, ok := ofFileSystem[fs.Type]; !ok {
		return nil, errors.New("the file system is not ext4, XFS or btrfs")
	}
	device, err := superOf(dir)
	if err != nil {
		return nil, err
	}
	l, err := acquire(ofStamps)
	if err != nil {
		return nil, fmt.Errorf("listen to the times of files: %w", err)
	}
	s := &Stamps{listener: l, key: keyOf(device, 0)}
	l.mu.Lock()
	l.stamps[s.key] = append(l.stamps[s.key], s)
	err = l.watched.Put(s.key, uint8(1))
	l.mu.Unlock()
	if err == nil {
		err = s.probe(dir)
	}
	if err != nil {
		s.Close()
		return nil, fmt.Errorf("try the events for times of files: %w", err)
	}
	return s, nil
}

// Close stops collecting.
func (s *Stamps) Close() {
	l := s.listener
	l.mu.Lock()
	l.stamps[s.key] = slices.DeleteFunc(l.stamps[s.key], func(other *Stamps) bool { return other == s })
	if len(l.stamps[s.key]) == 0 {
		delete(l.stamps, s.key)
		_ = l.watched.Delete(s.key) // on failure, the events keep coming and are ignored
	}
	l.mu.Unlock()
	release()
}

// Take returns the numbers of the inodes whose ctime was set since the last call, and whether the set is complete.
func (s *Stamps) Take() (inodes map[uint64]bool, complete bool) {
	l := s.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	l.drainLocked()
	lost, err := l.countLostLocked(stamped)
	inodes, complete = s.inodes, s.inodes != nil && err == nil && lost == s.lost
	s.inodes, s.lost = map[uint64]bool{}, lost
	return inodes, complete
}

func (s *Stamps) addLocked(inode uint64) {
	if len(s.inodes) == maxStamped {
		s.inodes = nil
	}
	if s.inodes != nil {
		s.inodes[inode] = true
	}
}

// probe changes a scratch file without a name in each way, and fails unless it is reported each time.
func (s *Stamps) probe(dir *os.File) error {
	fd, err := openScratch(dir)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"a write", func() error { _, err := unix.Write(fd, []byte{1}); return err }},
		{"a store", func() error { return faultIn(fd) }},
		{"a new mode", func() error { return unix.Fchmod(fd, 0o400) }},
		{"an attribute", func() error { return unix.Fsetxattr(fd, "trusted.drover", []byte{1}, 0) }},
		{"a cut", func() error { return unix.Ftruncate(fd, 0) }},
	} {
		if err := s.expect(fd, step.do); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	return nil
}

// expect fails unless a change to a file is reported. It tries again if the kernel has lost events.
func (s *Stamps) expect(fd int, change func() error) error {
	for range 3 {
		s.Take()
		var st unix.Stat_t // after a stat, the kernel gives the next change a different ctime
		if err := errors.Join(unix.Fstat(fd, &st), change()); err != nil {
			return err
		}
		inodes, complete := s.Take()
		if inodes[st.Ino] {
			return nil
		}
		if complete {
			break
		}
	}
	return errors.New("it was not reported")
}

// faultIn does to a file what a store through a new mapping does. A full disk gives an error here, not SIGBUS.
func faultIn(fd int) error {
	memory, err := unix.Mmap(fd, 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	return errors.Join(unix.Madvise(memory, unix.MADV_POPULATE_WRITE), unix.Munmap(memory))
}
