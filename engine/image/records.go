package image

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"google.golang.org/protobuf/encoding/protowire"

	"drover/internal/linux/osfile"
)

// More of CRIU's magic numbers (criu/include/magic.h).
const (
	magicService   = 0x55105940
	magicInventory = 0x58313116
	magicPstree    = 0x50273030
	magicCore      = 0x55053847
)

// maxRecord bounds one record of an image read here; CRIU's own are below 100 KiB.
const maxRecord = 1 << 20

// bad returns an ErrBadImage that names the file and the problem.
func bad(name, format string, args ...any) error {
	return fmt.Errorf("image %s: %s: %w", name, fmt.Sprintf(format, args...), ErrBadImage)
}

// eachRecord opens dir/name, checks its magic numbers and calls f for each length-prefixed record. A record is valid
// only during the call.
func eachRecord(dir, name string, magic uint32, f func(record []byte) error) error {
	return eachRecordOf(dir, name, magic, maxRecord, f)
}

// eachRecordOf works like eachRecord, but limits each record to most bytes.
func eachRecordOf(dir, name string, magic, most uint32, f func(record []byte) error) error {
	file, err := osfile.OpenPlain(filepath.Join(dir, name), os.O_RDONLY, 0)
	if errors.Is(err, os.ErrNotExist) {
		return bad(name, "it is missing")
	}
	if err != nil {
		return fmt.Errorf("read image: %w", err)
	}
	defer file.Close()
	r, _ := readers.Get().(*bufio.Reader)
	defer readers.Put(r)
	r.Reset(file)
	return decode(r, name, magic, most, f)
}

// readers spares a freeze the buffers of thousands of small images.
var readers = sync.Pool{New: func() any { return bufio.NewReaderSize(nil, 32<<10) }}

// decode works like eachRecordOf on an open image.
func decode(r *bufio.Reader, name string, magic, most uint32, f func(record []byte) error) error {
	first, err := word(r)
	if err == nil && (first == magicCommon || first == magicService) && magic != magicInventory { // the inventory alone has one magic
		first, err = word(r)
	}
	if err != nil || first != magic {
		return bad(name, "its magic number is not that of a CRIU 4.2 image of that name")
	}
	var buf []byte
	for {
		n, err := word(r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return bad(name, "it is torn")
		}
		if n > most {
			return bad(name, "it has a record of %d bytes", n)
		}
		if uint32(cap(buf)) < n {
			buf = make([]byte, n)
		}
		if _, err := io.ReadFull(r, buf[:n]); err != nil {
			return bad(name, "it is torn")
		}
		if err := f(buf[:n]); err != nil {
			return err
		}
	}
}

// word reads a 32-bit little-endian number. It returns io.EOF only if no byte was left.
func word(r *bufio.Reader) (uint32, error) {
	b, err := r.Peek(4)
	if len(b) > 0 && errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return 0, err
	}
	_, _ = r.Discard(len(b)) // it is in the buffer
	return binary.LittleEndian.Uint32(b), nil
}

// fields holds the varint and bytes fields of a protobuf message, in wire order. It must be cheap: an image has one
// message per mapping, and these are read during the freeze.
type fields []field

type field struct {
	num    protowire.Number
	number uint64
	bytes  []byte // nil for a varint
}

// parse decodes a protobuf message. It skips fields of other wire types.
func parse(b []byte) (fields, bool) {
	scratch, _ := scratchFields.Get().(*fields)
	defer scratchFields.Put(scratch)
	var ok bool
	if *scratch, ok = parseInto(*scratch, b); len(*scratch) == 0 {
		return nil, ok
	}
	return slices.Clone(*scratch), ok
}

// scratchFields has room for parseInto, so that a long message is not copied again and again while it grows.
var scratchFields = sync.Pool{New: func() any { return new(fields) }}

// parseInto works like parse, but reuses the memory of all.
func parseInto(all fields, b []byte) (fields, bool) {
	all = all[:0]
	for len(b) > 0 {
		if len(b) > 1 && b[0]&0x87 == 0 && b[0] != 0 && b[1] < 0x80 { // most fields are a tag and a number of one byte each
			all, b = append(all, field{num: protowire.Number(b[0] >> 3), number: uint64(b[1])}), b[2:]
			continue
		}
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return all, false
		}
		b = b[n:]
		f := field{num: num}
		switch typ {
		case protowire.VarintType:
			f.number, n = protowire.ConsumeVarint(b)
			all = append(all, f)
		case protowire.BytesType:
			f.bytes, n = protowire.ConsumeBytes(b)
			all = append(all, f)
		default:
			n = protowire.ConsumeFieldValue(num, typ, b)
		}
		if n < 0 {
			return all, false
		}
		b = b[n:]
	}
	return all, true
}

// numbers yields the values of a varint field, which may be repeated.
func (f fields) numbers(num protowire.Number) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, one := range f {
			if one.num == num && one.bytes == nil && !yield(one.number) {
				return
			}
		}
	}
}

// strings yields the values of a bytes field (text or a message), which may be repeated.
func (f fields) strings(num protowire.Number) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, one := range f {
			if one.num == num && one.bytes != nil && !yield(one.bytes) {
				return
			}
		}
	}
}

// one returns the last value of a varint field.
func (f fields) one(num protowire.Number) (v uint64, has bool) {
	for n := range f.numbers(num) {
		v, has = n, true
	}
	return v, has
}

// message decodes the last value of a field that is itself a message.
func (f fields) message(num protowire.Number) (fields, bool) {
	var last []byte
	for b := range f.strings(num) {
		last = b
	}
	if last == nil {
		return nil, false
	}
	return parse(last)
}

// number returns the last value of a varint field, or 0.
func (f fields) number(num protowire.Number) uint64 {
	v, _ := f.one(num)
	return v
}
