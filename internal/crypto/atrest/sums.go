package atrest

import (
	"cmp"
	"crypto/aes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"io"
	"math/bits"
	"slices"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/keyring"
)

// A row authenticates one block at one position. It does not say that the block belongs to this file, that it is the
// newest version, or that a hole is not an erased block. The Sum of a segment does: it adds up a keyed digest of each
// row, so a write can update it without reading the rest of the segment. The caller must keep Sums secret and protect
// them from tampering.

const (
	segmentGroups = 32
	segmentBlocks = segmentGroups * rows
	// SegmentSize is how much content one Sum covers, in bytes.
	SegmentSize = segmentBlocks * BlockSize
)

// Sum is a number modulo 2^128, low word first. The Sum of a segment that has only holes is 0.
type Sum [2]uint64

// Plus returns s + t.
func (s Sum) Plus(t Sum) Sum {
	low, carry := bits.Add64(s[0], t[0], 0)
	return Sum{low, s[1] + t[1] + carry}
}

func (s Sum) minus(t Sum) Sum {
	low, borrow := bits.Sub64(s[0], t[0], 0)
	return Sum{low, s[1] - t[1] - borrow}
}

// Segment is a part of a file, with its Sum.
type Segment struct {
	Number int64
	Sum    Sum
}

// Sums lists the segments of a file that contain data, in order.
type Sums []Segment

func (all Sums) find(number int64) (int, bool) {
	return slices.BinarySearchFunc(all, number, func(s Segment, n int64) int { return cmp.Compare(s.Number, n) })
}

// Of returns the Sum of a segment.
func (all Sums) Of(number int64) Sum {
	if i, ok := all.find(number); ok {
		return all[i].Sum
	}
	return Sum{}
}

// Set replaces the Sum of a segment.
func (all *Sums) Set(number int64, sum Sum) {
	switch i, ok := all.find(number); {
	case ok && sum == Sum{}:
		*all = slices.Delete(*all, i, i+1)
	case ok:
		(*all)[i].Sum = sum
	case sum != Sum{}:
		*all = slices.Insert(*all, i, Segment{number, sum})
	}
}

// derive returns a key for another purpose than encrypting blocks.
func derive(s keyring.Secret, purpose string) []byte {
	h := hmac.New(sha256.New, s.Newest())
	h.Write([]byte("drover: " + purpose))
	return h.Sum(nil)
}

// Sign returns a code that only a holder of the key can compute for the message.
func (k *Key) Sign(message []byte) []byte {
	h := hmac.New(sha256.New, derive(k.secret, "signatures"))
	h.Write(message)
	return h.Sum(nil)
}

// sumOf adds up the rows of a table, which begin with that of block first. A row's digest is the CBC-MAC of its nonce,
// its tag and its block's number.
func (k *Key) sumOf(first int64, table []byte) (sum Sum) {
	b := make([]byte, aes.BlockSize)
	for block := first; len(table) > 0; block, table = block+1, table[rowSize:] {
		if isHole(table) {
			continue
		}
		k.rows.Encrypt(b, table)
		subtle.XORBytes(b, b, table[nonceSize:rowSize])
		k.rows.Encrypt(b, b)
		binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)^uint64(block))
		k.rows.Encrypt(b, b)
		sum = sum.Plus(Sum{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])})
	}
	return sum
}

func isHole(row []byte) bool { return [rowSize]byte(row) == [rowSize]byte{} }

// Track makes every change of an encrypted file call add, with what must be added to a segment's Sum. A row that is
// replaced is subtracted as it is on the disk, so damage stays visible in the Sum.
func (f *File) Track(add func(segment int64, by Sum)) {
	f.add = add
	_ = unix.Fadvise(int(f.os.Fd()), 0, 0, unix.FADV_RANDOM) // only rows are read
}

// replaceRows tells the callback of Track that the rows from block first on, all in one table, are about to be replaced
// by the rows in now.
func (f *File) replaceRows(first int64, now []byte) error {
	if f.add == nil {
		return nil
	}
	was := make([]byte, len(now))
	if _, err := f.os.ReadAt(was, rowOf(first)); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	f.add(first/segmentBlocks, f.key.sumOf(first, now).minus(f.key.sumOf(first, was)))
	return nil
}

// dropRows tells the callback of Track that the blocks from first up to end are about to become holes.
func (f *File) dropRows(first, end int64) error {
	if f.add == nil {
		return nil
	}
	var none [BlockSize]byte
	for first < end {
		stored, err := f.nextGroup(first)
		if first = max(first, stored); err != nil || first >= end {
			return err
		}
		next := min(end, (first/rows+1)*rows)
		if err := f.replaceRows(first, none[:(next-first)*rowSize]); err != nil {
			return err
		}
		first = next
	}
	return nil
}

// noGroup is what nextGroup returns after the last group.
const noGroup = 1 << 62

// nextGroup returns the first block of the next group that has anything on the disk, beginning with that of block.
func (f *File) nextGroup(block int64) (int64, error) {
	data, err := unix.Seek(int(f.os.Fd()), rowOf(block/rows*rows), unix.SEEK_DATA)
	switch {
	case errors.Is(err, unix.ENXIO):
		return noGroup, nil
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.EOPNOTSUPP): // the file system knows no holes
		data = rowOf(block)
	case err != nil:
		return 0, err
	}
	// The hole at the file's end may lie where the next table would, and a file system may call any hole data.
	first := data / (group * BlockSize) * rows
	size, err := f.Size()
	if first >= blocksOf(size) {
		return noGroup, err
	}
	return first, err
}

// Segments lists the numbers of the segments that have anything on the disk. The others are holes.
func (f *File) Segments() (all []int64, err error) {
	for next := int64(0); ; next = (all[len(all)-1] + 1) * segmentBlocks {
		block, err := f.nextGroup(next)
		if err != nil || block == noGroup {
			return all, err
		}
		all = append(all, block/segmentBlocks)
	}
}

// Uncache drops a segment from the page cache. After a read that will not be repeated, that frees memory for the copy.
func (f *File) Uncache(segment int64) {
	const stored = segmentGroups * group * BlockSize
	_ = unix.Fadvise(int(f.os.Fd()), segment*stored, stored, unix.FADV_DONTNEED) // or the kernel drops it later
}

// groups has buffers for a table, its blocks and a tag. They are aligned, so that a file may be open with O_DIRECT.
var groups = sync.Pool{New: func() any {
	b := make([]byte, (group+2)*BlockSize)
	b = b[-uintptr(unsafe.Pointer(&b[0]))%BlockSize:]
	return &b
}}

// ReadSegment returns the Sum of a segment of an encrypted file. Unless each is nil, it also decrypts the blocks, and
// passes each run of them with its offset. A last block comes with its padding.
func (f *File) ReadSegment(number int64, each func(at int64, content []byte) error) (sum Sum, err error) {
	buf := groups.Get().(*[]byte)
	defer groups.Put(buf)
	table, blocks := (*buf)[:BlockSize], (*buf)[BlockSize:]
	for first := number * segmentBlocks; ; first += rows {
		if first, err = f.nextGroup(first); err != nil || first/segmentBlocks != number {
			return sum, f.unreadable(err)
		}
		if _, err := f.os.ReadAt(table, rowOf(first)); err != nil {
			return sum, f.unreadable(err)
		}
		if sum = sum.Plus(f.key.sumOf(first, table)); each == nil {
			continue
		}
		for from := 0; from < rows; from++ {
			to := from
			for to < rows && !isHole(table[to*rowSize:]) {
				to++
			}
			if to == from {
				continue
			}
			size := (to - from) * BlockSize
			if err := f.open(first+int64(from), table[from*rowSize:to*rowSize], blocks[:size+tagSize]); err != nil {
				return sum, err
			}
			if err := each((first+int64(from))*BlockSize, blocks[:size]); err != nil {
				return sum, err
			}
			from = to
		}
	}
}
