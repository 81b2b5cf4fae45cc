package output

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"time"
)

// Stamped parses a line that begins with its time, as docker and podman print it with --timestamps.
func Stamped(text []byte) (l ForeignLine, ok bool) {
	stamp, rest, _ := bytes.Cut(text, []byte(" "))
	at, err := time.Parse(time.RFC3339Nano, string(stamp))
	return ForeignLine{at, rest}, err == nil
}

// ReadStamped calls got for each line of r that begins with its time. It returns the last of the other lines, which are
// the manager's own messages.
func ReadStamped(r io.Reader, got func(ForeignLine) error) (message []byte, err error) {
	var last ForeignLine
	for in, continues := bufio.NewReaderSize(r, maxPiece), false; ; {
		text, err := in.ReadSlice('\n')
		l, ok := Stamped(text)
		if continues {
			l, ok = ForeignLine{last.Time, text}, true
		}
		if ok {
			if err := got(l); err != nil {
				return nil, err
			}
		} else if len(text) > 0 {
			message = bytes.Clone(text)
		}
		isFull := errors.Is(err, bufio.ErrBufferFull)
		if last, continues = l, ok && isFull; errors.Is(err, io.EOF) {
			return message, nil
		} else if err != nil && !isFull {
			return message, err
		}
	}
}
