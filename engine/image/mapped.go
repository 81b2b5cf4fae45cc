package image

import (
	"errors"
	"os"
	"runtime/debug"
	"slices"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// This file reads files through memory that stays mapped: reading the same pages again costs neither a copy nor a page fault.
//
// Start with MappedFile.

// Most limits the files that this process maps at once. The kernel allows 65,530 mappings, and the Go runtime needs
// some.
const Most = 4096

// Errors of Cover.
var (
	ErrMost = errors.New("too many files are mapped")
	// errUnsure is for file systems on which an existing mapping may miss later writes. For example, an overlay mapping
	// keeps showing the lower file after a copy-up.
	errUnsure = errors.New("mapped memory may not show what is written to the file")
)

var (
	sure  = []int64{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC}
	files atomic.Int64
)

// MappedFile is a mapping of the start of a file. The zero value maps nothing. The mapping keeps a deleted file alive.
type MappedFile struct{ data []byte }

// Cover maps at least size bytes of f. It may move the mapping, so it must not overlap with View.
func (m *MappedFile) Cover(f *os.File, size int64) (err error) {
	if size <= int64(len(m.data)) {
		return nil
	}
	if m.data != nil {
		data, err := unix.Mremap(m.data, int(size), unix.MREMAP_MAYMOVE)
		if err == nil {
			m.data = data
		}
		return err
	}
	var st unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &st); err != nil || !slices.Contains(sure, st.Type) {
		return errors.Join(errUnsure, err)
	}
	if files.Add(1) > Most {
		files.Add(-1)
		return ErrMost
	}
	if m.data, err = unix.Mmap(int(f.Fd()), 0, int(size), unix.PROT_READ, unix.MAP_SHARED); err != nil {
		m.data = nil
		files.Add(-1)
	}
	return err
}

// View calls use with the bytes in [from, to), which other processes may be changing. It returns false if the range is
// not mapped, the file was truncated or the disk failed. It is safe for concurrent use.
func (m *MappedFile) View(from, to int64, use func([]byte)) (ok bool) {
	if to > int64(len(m.data)) {
		return false
	}
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if recover() != nil {
			ok = false
		}
	}()
	use(m.data[from:to])
	return true
}

// Touch faults in the pages of [from, to) ahead of View. Avoid the holes of a memory file, which it would allocate.
func (m *MappedFile) Touch(from, to int64) {
	from -= from % int64(os.Getpagesize())
	if to = min(to, int64(len(m.data))); from < to {
		_ = unix.Madvise(m.data[from:to], unix.MADV_POPULATE_READ) // on failure (before Linux 5.14, say) View faults them in
	}
}

// Close unmaps the file. It is idempotent, and the MappedFile can be reused.
func (m *MappedFile) Close() {
	if m.data != nil {
		_ = unix.Munmap(m.data) // fails only for what is not mapped
		m.data = nil
		files.Add(-1)
	}
}
