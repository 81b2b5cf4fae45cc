package criu

import (
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
)

// hiddenShared hides a tree's shared memory from CRIU in a lazy dump. CRIU finds the pages of each piece with SEEK_DATA
// (do_dump_one_shmem in criu/shmem.c), and writes none if it is told that there are none.
type hiddenShared struct {
	tree engine.Tree

	mapped *track.Seeker // nil until CRIU asks

	mu     sync.Mutex
	hidden []*hiddenPiece
}

// hiddenPiece is a piece of shared memory that was hidden from CRIU.
type hiddenPiece struct {
	inode   uint64
	scanned chan struct{} // closed when pages and err are known
	pages   []image.Range
	err     error
}

// memoryDevice returns the device of the kernel's internal mount for memory files, or 0 if it is unknown. A file on
// another device, such as a tmpfs, may be a deleted file, which CRIU also scans with SEEK_DATA.
var memoryDevice = sync.OnceValue(func() uint64 {
	fd, err := unix.MemfdCreate("device", unix.MFD_CLOEXEC)
	if err != nil {
		return 0
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if unix.Fstat(fd, &st) != nil {
		return 0
	}
	return st.Dev
})

// hide reports whether a file that CRIU dumps is shared memory that can be read from the tree later. If so, it starts
// listing the file's pages. A file that ends within a page is not hidden: the processes may have written past its end,
// and only they and CRIU can see that data.
func (u *hiddenShared) hide(file *os.File) bool {
	var st unix.Stat_t
	if unix.Fstat(int(file.Fd()), &st) != nil || st.Dev != memoryDevice() || st.Size%image.PageSize != 0 {
		return false
	}
	if u.mapped == nil { // the tree is frozen
		u.mapped = track.Seek(u.tree)
	}
	own, err := u.mapped.Open(st.Dev, st.Ino)
	if err != nil {
		return false
	}
	p := &hiddenPiece{inode: st.Ino, scanned: make(chan struct{})}
	u.mu.Lock()
	u.hidden = append(u.hidden, p)
	u.mu.Unlock()
	go func() {
		defer close(p.scanned)
		defer own.Close()
		p.pages, p.err = track.Pages(own)
	}()
	return true
}

// describe adds the hidden pages to the pagemaps of the finished dump in dir.
func (u *hiddenShared) describe(dir string) error {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, p := range u.hidden {
		<-p.scanned
		err := p.err
		if err == nil {
			err = image.LeaveShared(dir, p.inode, p.pages)
		}
		if err != nil {
			return errs.New(errs.Failed, "note which pages of shared memory %d were left out: %w", p.inode, err)
		}
	}
	return nil
}
