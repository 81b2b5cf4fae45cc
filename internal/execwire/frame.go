// Package execwire carries a command's input, output, window size and exit code over one byte stream. Attach is the
// client's end, and Accept the worker's. Coordinators only pass the bytes on.
//
// The client sends no more input than the worker has room for. So the worker can always read on, and notices a hang-up
// even if the command reads nothing.
package execwire

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// kind is the first byte of a frame. Two bytes of length follow, then the data. Unknown kinds are ignored.
type kind byte

const (
	// From the client:
	input    kind = 'i'
	inputEnd kind = 'e'
	resize   kind = 'r' // a Size
	hangUp   kind = 'h'
	// From the worker:
	stdout kind = '1'
	stderr kind = '2'
	credit kind = 'c' // one frame of input was passed on
	exit   kind = 'x' // an ending; the client then closes the stream
)

const (
	headSize = 3
	maxData  = 32<<10 - headSize // a frame fits one SSH packet
	window   = 64                // frames of input that may be on their way
)

// Size is the size of a terminal.
type Size struct {
	Rows    uint16 `json:"rows"`
	Columns uint16 `json:"columns"`
}

// ending is how a command has ended.
type ending struct {
	Code  int    `json:"code"`
	Error string `json:"error,omitempty"`
	Kind  string `json:"kind,omitempty"`
	Next  string `json:"next,omitempty"`
}

// framer reads and writes frames. Any number of goroutines may write, and one may read.
type framer struct {
	conn io.ReadWriteCloser
	in   [maxData]byte

	mu  sync.Mutex // guards out, and writing to conn
	out [headSize + maxData]byte
}

// read returns the next frame, whose data is valid until the next call.
func (f *framer) read() (kind, []byte, error) {
	var head [headSize]byte
	if _, err := io.ReadFull(f.conn, head[:]); err != nil {
		return 0, nil, err
	}
	n := int(binary.BigEndian.Uint16(head[1:]))
	if n > maxData {
		return 0, nil, fmt.Errorf("a frame of %d bytes is too long", n)
	}
	_, err := io.ReadFull(f.conn, f.in[:n])
	return kind(head[0]), f.in[:n], err
}

func (f *framer) write(k kind, data []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	n := copy(f.out[headSize:], data)
	f.out[0] = byte(k)
	binary.BigEndian.PutUint16(f.out[1:], uint16(n))
	_, err := f.conn.Write(f.out[:headSize+n])
	return err
}

func (f *framer) writeJSON(k kind, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return f.write(k, data)
}
