package image

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"drover/internal/linux/osfile"
)

// message builds a protobuf message. Unlike withNumber and its kind, it appends in place.
type message []byte

func (m *message) number(num protowire.Number, v uint64) {
	if num < 16 && v < 0x80 { // as for most registers
		*m = append(*m, byte(num<<3), byte(v))
		return
	}
	*m = protowire.AppendVarint(protowire.AppendTag(*m, num, protowire.VarintType), v)
}

// numbers adds fields whose numbers follow each other, from first on.
func (m *message) numbers(first protowire.Number, values ...uint64) {
	for i, v := range values {
		m.number(first+protowire.Number(i), v)
	}
}

func (m *message) bytes(num protowire.Number, b []byte) { *m = appendBytes(*m, num, b) }

// words adds a repeated field, with the numbers of size bytes that data has.
func (m *message) words(num protowire.Number, data []byte, size int) {
	for word := range slices.Chunk(data, size) {
		if size == 4 {
			m.number(num, uint64(binary.LittleEndian.Uint32(word)))
		} else {
			m.number(num, binary.LittleEndian.Uint64(word))
		}
	}
}

// messageOf returns a message with the fields from 1 on.
func messageOf(values ...uint64) (m message) {
	m = make(message, 0, 11*len(values))
	m.numbers(1, values...)
	return m
}

// fill sets values to the fields from 1 on.
func (f fields) fill(values []uint64) {
	for _, one := range f {
		if i := int(one.num - 1); i >= 0 && i < len(values) && one.bytes == nil {
			values[i] = one.number
		}
	}
}

// words is the reverse of message.words. It reports whether the field fills data exactly.
func (f fields) words(num protowire.Number, data []byte, size int) bool {
	for _, one := range f {
		switch {
		case one.num != num:
			continue
		case len(data) < size:
			return false
		case size == 4:
			binary.LittleEndian.PutUint32(data, uint32(one.number))
		default:
			binary.LittleEndian.PutUint64(data, one.number)
		}
		data = data[size:]
	}
	return len(data) == 0
}

// raw returns the last value of a bytes field, or nil.
func (f fields) raw(num protowire.Number) (last []byte) {
	for b := range f.strings(num) {
		last = b
	}
	return last
}

// has reports whether the message has any of the fields.
func (f fields) has(nums ...protowire.Number) bool {
	return slices.ContainsFunc(f, func(one field) bool { return slices.Contains(nums, one.num) })
}

// readSingle returns the record of an image that has only one.
func readSingle(dir, name string, magic uint32) (record []byte, err error) {
	err = eachRecordOf(dir, name, magic, maxMM, func(b []byte) error {
		record = b // nothing is read afterwards that would overwrite it
		return nil
	})
	if _, ok := parse(record); err == nil && (!ok || record == nil) {
		err = bad(name, "its entry cannot be read")
	}
	return record, err
}

// writeNew writes an image that nobody reads yet.
func writeNew(dir, name string, content []byte) error {
	if err := osfile.WritePlain(filepath.Join(dir, name), content, 0o600); err != nil {
		return fmt.Errorf("write image: %w", err)
	}
	return nil
}
