package atrest

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// File format: a table precedes every 128 blocks of content. Each row holds a block's AES-256-GCM nonce and tag, and a
// row of zeros marks a hole. Every write uses a new random nonce, so comparing two versions or two files reveals no
// content. The last block is padded with zeros and followed by a hole of its real length, so the file size encodes the
// content size.
const (
	// BlockSize is the unit of encryption, in bytes.
	BlockSize = 4096
	nonceSize = 16
	tagSize   = 16
	rowSize   = nonceSize + tagSize
	rows      = BlockSize / rowSize // rows per table
	group     = rows + 1            // blocks on disk per group: a table and its content
)

// SizeOf returns the size of the content of an encrypted file with that size.
func SizeOf(stored int64) int64 {
	blocks, last := stored/BlockSize, stored%BlockSize
	blocks -= (blocks + group - 1) / group
	if last > 0 {
		return max(0, (blocks-1)*BlockSize+last)
	}
	return blocks * BlockSize
}

// IsSize reports whether an encrypted file can have that size.
func IsSize(stored int64) bool { return sizeFor(SizeOf(stored)) == stored }

// sizeFor returns the size of an encrypted file for content of that size.
func sizeFor(size int64) int64 {
	blocks := blocksOf(size)
	return (blocks+(blocks+rows-1)/rows)*BlockSize + size%BlockSize
}

// blocksOf returns how many blocks hold so many bytes.
func blocksOf(size int64) int64 { return (size + BlockSize - 1) / BlockSize }

// placeOf returns where in the file a block is, and rowOf where its row is.
func placeOf(block int64) int64 { return (block + block/rows + 1) * BlockSize }
func rowOf(block int64) int64   { return block/rows*group*BlockSize + block%rows*rowSize }

// blockAt returns the number of the first content block stored at or after an offset in the underlying file.
func blockAt(place int64) int64 {
	n := blocksOf(place)
	return n/group*rows + max(0, n%group-1)
}

// File reads and writes the content of a file. Several goroutines may read, or one write.
type File struct {
	os  *os.File
	key *Key
	add func(segment int64, by Sum) // see Track
}

// Open wraps a file that is encrypted with key. The caller closes f.
func Open(f *os.File, key *Key) *File { return &File{os: f, key: key} }

// OS returns the underlying file.
func (f *File) OS() *os.File { return f.os }

// Plain reports whether the file is unencrypted.
func (f *File) Plain() bool { return f.key == nil }

// Size returns the size of the content.
func (f *File) Size() (int64, error) {
	info, err := f.os.Stat()
	if err != nil || f.key == nil {
		return sizeIn(info), err
	}
	return SizeOf(info.Size()), nil
}

func sizeIn(info os.FileInfo) int64 {
	if info == nil {
		return 0
	}
	return info.Size()
}

// Truncate sets the size of the content.
func (f *File) Truncate(size int64) error {
	if f.key == nil {
		return f.os.Truncate(size)
	}
	old, err := f.Size()
	if err != nil {
		return err
	}
	if size < old { // clear the cut-off content, so that it does not reappear if the file grows again
		end := blocksOf(size) * BlockSize
		if err := errors.Join(f.clearFrom(size), f.Punch(end, max(0, old-end)), f.os.Truncate(sizeFor(end))); err != nil {
			return err
		}
	}
	return f.os.Truncate(sizeFor(size))
}

// clearFrom clears the rest of the block that an offset is in.
func (f *File) clearFrom(at int64) error {
	block, keep := at/BlockSize, at%BlockSize
	if keep == 0 {
		return nil
	}
	var buf [BlockSize + tagSize]byte
	if err := f.read(block, buf[:]); err != nil {
		return err
	}
	if [BlockSize]byte(buf[:BlockSize]) == [BlockSize]byte{} {
		return nil // it may be a hole
	}
	clear(buf[keep:BlockSize])
	_, err := f.WriteAt(buf[:BlockSize], block*BlockSize)
	return err
}

// scratch has buffers for the blocks of a group, and a tag.
var scratch = sync.Pool{New: func() any { return new([rows*BlockSize + tagSize]byte) }}

// ReadAt implements io.ReaderAt. It returns a Damage for data that was not written with this key.
func (f *File) ReadAt(b []byte, at int64) (n int, err error) {
	if f.key == nil {
		return f.os.ReadAt(b, at)
	}
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	short := error(nil)
	if rest := max(0, size-at); int64(len(b)) > rest {
		b, short = b[:rest], io.EOF
	}
	buf := scratch.Get().(*[rows*BlockSize + tagSize]byte)
	defer scratch.Put(buf)
	for n < len(b) {
		block, skip := at/BlockSize, int(at%BlockSize)
		count := min(blocksOf(int64(skip+len(b)-n)), rows-block%rows)
		if err := f.read(block, buf[:count*BlockSize+tagSize]); err != nil {
			return n, err
		}
		done := copy(b[n:], buf[skip:count*BlockSize])
		n, at = n+done, at+int64(done)
	}
	return n, short
}

// read reads blocks of one group. buf has room for a tag behind them.
func (f *File) read(first int64, buf []byte) error {
	count := len(buf) / BlockSize
	var table [rows * rowSize]byte
	if _, err := f.os.ReadAt(table[:count*rowSize], rowOf(first)); err != nil {
		return f.unreadable(err)
	}
	return f.open(first, table[:count*rowSize], buf)
}

// Damage is the error for stored data that cannot be read, or is not what was written.
type Damage struct{ What string }

func (d Damage) Error() string { return d.What }

// unreadable turns the error of a read into a Damage if it means that data is lost. It returns nil and other errors
// unchanged.
func (f *File) unreadable(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF):
		return Damage{f.os.Name() + " is cut short"}
	}
	return AsDamage(err)
}

// AsDamage turns an error by which a disk or its file system reports lost data into a Damage. It returns others as they
// are.
func AsDamage(err error) error {
	if errors.Is(err, unix.EIO) || errors.Is(err, unix.EBADMSG) || errors.Is(err, unix.EUCLEAN) || errors.Is(err, unix.ENODATA) {
		return Damage{err.Error()}
	}
	return err
}

// open reads and decrypts the blocks that have the rows in table. buf has room for a tag behind them.
func (f *File) open(first int64, table, buf []byte) error {
	count := len(table) / rowSize
	if _, err := f.os.ReadAt(buf[:count*BlockSize], placeOf(first)); err != nil {
		return f.unreadable(err)
	}
	for i := count - 1; i >= 0; i-- { // backwards, since a block's tag must follow it
		row, b := table[i*rowSize:][:rowSize], buf[i*BlockSize:][:BlockSize+tagSize]
		if isHole(row) {
			clear(b[:BlockSize])
			continue
		}
		var next [tagSize]byte
		copy(next[:], b[BlockSize:])
		copy(b[BlockSize:], row[nonceSize:])
		_, err := f.key.aead.Open(b[:0], row[:nonceSize], b, number(first+int64(i)))
		copy(b[BlockSize:], next[:])
		if err != nil {
			return Damage{fmt.Sprintf("block %d of %s was damaged, or is encrypted by another key", first+int64(i), f.os.Name())}
		}
	}
	return nil
}

// number encodes a block's number, which is authenticated with the block so that no other block can replace it.
func number(block int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(block)) }

// WriteAt implements io.WriterAt for whole blocks. Only the file's last block may be partial.
func (f *File) WriteAt(b []byte, at int64) (n int, err error) {
	if f.key == nil {
		return f.os.WriteAt(b, at)
	}
	if at%BlockSize != 0 {
		return 0, errs.New(errs.Invalid, "%d bytes at %d do not begin with a block", len(b), at)
	}
	buf := scratch.Get().(*[rows*BlockSize + tagSize]byte)
	defer scratch.Put(buf)
	for n < len(b) {
		block := at / BlockSize
		part := b[n:min(len(b), n+int(rows-block%rows)*BlockSize)]
		if err := f.write(block, part, buf[:]); err != nil {
			return n, err
		}
		n, at = n+len(part), at+int64(len(part))
	}
	return n, nil
}

// write writes blocks of one group.
func (f *File) write(first int64, b, buf []byte) error {
	count := int(blocksOf(int64(len(b))))
	var table [rows * rowSize]byte
	var nonces [rows * nonceSize]byte
	rand.Read(nonces[:count*nonceSize]) // never fails
	for i := range count {
		row, plain := table[i*rowSize:][:rowSize], b[i*BlockSize:min(len(b), (i+1)*BlockSize)]
		if len(plain) < BlockSize {
			plain = append(make([]byte, 0, BlockSize), plain...)[:BlockSize]
		}
		copy(row, nonces[i*nonceSize:][:nonceSize])
		sealed := f.key.aead.Seal(buf[i*BlockSize:i*BlockSize], row[:nonceSize], plain, number(first+int64(i)))
		copy(row[nonceSize:], sealed[BlockSize:]) // save the tag, which the next block overwrites in buf
	}
	if err := f.replaceRows(first, table[:count*rowSize]); err != nil {
		return err
	}
	if _, err := f.os.WriteAt(buf[:count*BlockSize], placeOf(first)); err != nil {
		return err
	}
	_, err := f.os.WriteAt(table[:count*rowSize], rowOf(first))
	return err
}

// Punch turns whole blocks into a hole; only the file's last block may be partial. On a file system without holes, the
// old data stays on disk but reads as zeros.
func (f *File) Punch(at, size int64) error {
	if f.key == nil {
		return punch(f.os, at, size)
	}
	if at%BlockSize != 0 {
		return errs.New(errs.Invalid, "a hole at %d does not begin with a block", at)
	}
	if err := f.dropRows(at/BlockSize, blocksOf(at+size)); err != nil {
		return err
	}
	var none [rows * rowSize]byte
	for block, end := at/BlockSize, blocksOf(at+size); block < end; {
		next := min(end, (block/rows+1)*rows)
		from := placeOf(block)
		if block%rows == 0 && next-block == rows { // punch all whole groups at once, with their tables
			next = end / rows * rows
			if err := punch(f.os, rowOf(block), rowOf(next)-rowOf(block)); err == nil {
				block = next
				continue
			} else if !errors.Is(err, unix.EOPNOTSUPP) {
				return err
			}
			next = block + rows
		}
		if _, err := f.os.WriteAt(none[:(next-block)*rowSize], rowOf(block)); err != nil {
			return err
		}
		if err := punch(f.os, from, (next-block)*BlockSize); err != nil && !errors.Is(err, unix.EOPNOTSUPP) {
			return err
		}
		block = next
	}
	return nil
}

func punch(f *os.File, at, size int64) error {
	return unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, at, size)
}

// Extent returns the next range of content at or after at. find does the same for the underlying file.
func (f *File) Extent(at, size int64, find func(f *os.File, at, size int64) (data, end int64, err error)) (data, end int64, err error) {
	if f.key == nil {
		return find(f.os, at, size)
	}
	data, end, err = find(f.os, placeOf(at/BlockSize), sizeFor(size))
	if err != nil {
		return 0, 0, err
	}
	data = max(at, blockAt(data)*BlockSize)
	return min(data, size), min(max(data, blockAt(end)*BlockSize), size), nil
}
