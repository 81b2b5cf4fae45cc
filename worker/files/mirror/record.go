package mirror

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"strconv"
	"unicode/utf8"

	"drover/internal/errs"
)

// Record types.
const (
	doVolume        = "volume" // select a volume; New marks its first pass
	doKeep          = "keep"   // link Path to the temporary name Number
	doDrop          = "drop"   // remove Path recursively
	doPlace         = "place"  // rename the temporary name Number to Path
	doDir           = "dir"    // ensure a directory at Path
	doFile          = "file"   // open Path with Size bytes for doData and doHole; New creates it
	doData          = "data"   // Size bytes follow, which belong at At
	doHole          = "hole"   // punch a hole of Size bytes at At
	doSetAttributes = "dress"  // set Path's attributes; New first creates a link, fifo or device node
	doEnd           = "end"    // the pass is over
)

// record is one step that brings the copy up to date. Records go over the wire as JSON, each after its length.
type record struct {
	Do     string `json:"do"`
	Volume int    `json:"volume,omitempty"`
	About  string `json:"about,omitempty"` // see Volume.About
	Path   string `json:"path,omitempty"`
	Number int    `json:"number,omitempty"`
	New    bool   `json:"new,omitempty"`
	At     int64  `json:"at,omitempty"`
	Size   int64  `json:"size,omitempty"`
	*Attributes
	// RawPath and RawLink replace a path or link that is not UTF-8, which JSON requires.
	RawPath []byte `json:"raw_path,omitempty"`
	RawLink []byte `json:"raw_link,omitempty"`
}

// encoded returns the record with a path or link that is not UTF-8 moved to RawPath or RawLink.
func (r record) encoded() record {
	if !utf8.ValidString(r.Path) {
		r.Path, r.RawPath = "", []byte(r.Path)
	}
	if r.Attributes != nil && !utf8.ValidString(r.Link) {
		a := *r.Attributes
		a.Link, r.RawLink, r.Attributes = "", []byte(a.Link), &a
	}
	return r
}

// decode undoes encoded.
func (r *record) decode() {
	if r.RawPath != nil {
		r.Path, r.RawPath = string(r.RawPath), nil
	}
	if r.RawLink != nil && r.Attributes != nil {
		r.Link, r.RawLink = string(r.RawLink), nil
	}
}

const (
	maxRecord = 1 << 20
	// maxData bounds the content that one record has.
	maxData = chunk
)

// Most records are for single blocks. Their JSON is written and parsed by hand, because encoding/json would take longer
// than encrypting the block.
const dataAt, dataSize = `{"do":"data","at":`, `,"size":`

func (r record) marshal() ([]byte, error) {
	if r.Do != doData {
		return json.Marshal(r.encoded())
	}
	b := strconv.AppendInt(append(make([]byte, 0, 64), dataAt...), r.At, 10)
	return append(strconv.AppendInt(append(b, dataSize...), r.Size, 10), '}'), nil
}

// parseData reads a record of data as marshal writes it.
func parseData(b []byte) (record, bool) {
	b, begins := bytes.CutPrefix(b, []byte(dataAt))
	b, ends := bytes.CutSuffix(b, []byte("}"))
	if !begins || !ends {
		return record{}, false
	}
	first, second, _ := bytes.Cut(b, []byte(dataSize))
	at, err1 := strconv.ParseInt(string(first), 10, 64)
	size, err2 := strconv.ParseInt(string(second), 10, 64)
	return record{Do: doData, At: at, Size: size}, err1 == nil && err2 == nil
}

// writer writes records.
type writer struct{ *bufio.Writer }

func (w writer) record(r record, data []byte) error {
	b, err := r.marshal()
	if err != nil {
		return err
	}
	if len(b) > maxRecord {
		return errs.New(errs.Refused, "%s has more attributes than can be carried", r.Path)
	}
	if _, err := w.Write(binary.AppendUvarint(nil, uint64(len(b)))); err != nil {
		return err
	}
	if _, err := w.Write(b); err != nil {
		return err
	}
	_, err = w.Write(data)
	return err
}

// reader reads records.
type reader struct {
	*bufio.Reader
	buf []byte
}

func (r *reader) record() (out record, err error) {
	n, err := binary.ReadUvarint(r)
	if err == nil && n > maxRecord {
		err = errs.New(errs.Invalid, "a record of %d bytes is too large", n)
	}
	if err != nil {
		return out, cutShort(err)
	}
	b, err := r.bytes(int64(n))
	if err != nil {
		return out, err
	}
	if data, ok := parseData(b); ok {
		return data, nil
	}
	var other record
	if err := json.Unmarshal(b, &other); err != nil {
		return out, errs.New(errs.Invalid, "a record does not parse: %w", err)
	}
	other.decode()
	return other, nil
}

// bytes reads n bytes, which are valid until the next call.
func (r *reader) bytes(n int64) ([]byte, error) {
	if int64(cap(r.buf)) < n {
		r.buf = make([]byte, n)
	}
	b := r.buf[:n]
	_, err := io.ReadFull(r, b)
	return b, cutShort(err)
}

func cutShort(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
