package sqlite

import (
	"encoding/binary"
	"os"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// heap is private memory of this process, far larger than what a search reads at once.
type heap []byte

func newHeap(t *testing.T) heap {
	t.Helper()
	h, err := unix.Mmap(-1, 0, 64<<20, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Munmap(h) })
	return h
}

func (h heap) address(offset int) uint64 { return uint64(uintptr(unsafe.Pointer(&h[offset]))) }

// put writes a record.
func (h heap) put(offset int, id ID, references uint64) {
	copy(h[offset:], id.bytes())
	binary.NativeEndian.PutUint64(h[offset+16:], h.address(0))
	binary.NativeEndian.PutUint64(h[offset+48:], references)
}

func (h heap) id(offset int) ID {
	return ID{binary.NativeEndian.Uint64(h[offset:]), binary.NativeEndian.Uint64(h[offset+8:])}
}

func TestRecordsAreFoundWhereverTheyLie(t *testing.T) {
	h, page := newHeap(t), os.Getpagesize()
	clear(h[:2*pagesAtOnce*page])
	for i, offset := range []int{0, page - word, pagesAtOnce*page - word, len(h) - 80} {
		id := ID{0xd0d0, 0x51e0 + uint64(i)}
		h.put(offset, id, 1)
		for _, earlier := range []Records{nil, {id: {h.address(offset)}}, {id: {h.address(4 * page)}}} {
			if found, err := Find(os.Getpid(), []ID{id}, earlier); err != nil || !slices.Contains(found[id], h.address(offset)) {
				t.Errorf("at offset %d, after %x: %x, %v", offset, earlier, found, err)
			}
		}
	}
}

func TestOnlyRecordsInUseAndStacksAreChanged(t *testing.T) {
	const freed, stat, inUse, stack, belowStack = 0, 1 << 10, 2 << 10, 8 << 10, 7 << 10
	h, from, to := newHeap(t), ID{0xd0d1, 0x51e0}, ID{0xd0d2, 0x7777}
	h.put(freed, from, 0)
	h.put(inUse, from, 2)
	for _, offset := range []int{stat, belowStack, stack + 64} {
		h.put(offset, from, 0)
		*(*unix.Stat_t)(unsafe.Pointer(&h[offset])) = unix.Stat_t{Dev: from.Device, Ino: from.Inode, Nlink: 1, Mode: unix.S_IFREG | 0o644, Size: 4096}
	}
	found, err := Find(os.Getpid(), []ID{from}, Records{from: {h.address(freed)}})
	if err != nil {
		t.Fatal(err)
	}
	// The search has left copies in this process's own buffers.
	records := slices.DeleteFunc(found[from], func(at uint64) bool { return at < h.address(0) || at > h.address(len(h)-1) })
	if err := Apply(os.Getpid(), []Change{{from, to, append(records, h.address(stat))}}, []uint64{h.address(stack)}); err != nil {
		t.Fatal(err)
	}
	for offset, want := range map[int]ID{freed: from, stat: from, belowStack: from, inUse: to, stack + 64: to} {
		if h.id(offset) != want {
			t.Errorf("offset %d has %x, not %x", offset, h.id(offset), want)
		}
	}
}
