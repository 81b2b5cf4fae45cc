package mirror

import (
	"bufio"
	"io"
)

// Steps writes a stream for Apply by hand, for content that is not in a local directory. Every path is a file name in
// the volume.
type Steps struct{ out writer }

// NewSteps begins a pass that changes one volume.
func NewSteps(out io.Writer, volume int) (*Steps, error) {
	s := &Steps{writer{bufio.NewWriterSize(out, 64<<10)}}
	return s, s.out.record(record{Do: doVolume, Volume: volume}, nil)
}

// File selects the file for the following Data and Hole calls, and sets its size. isNew creates it empty.
func (s *Steps) File(name string, size int64, isNew bool) error {
	return s.out.record(record{Do: doFile, Path: name, Size: size, New: isNew}, nil)
}

// Data writes to the file, at most MostData bytes.
func (s *Steps) Data(at int64, data []byte) error {
	return s.out.record(record{Do: doData, At: at, Size: int64(len(data))}, data)
}

// Copy creates a file with the next size bytes of from.
func (s *Steps) Copy(name string, size int64, from io.Reader) error {
	if err := s.File(name, size, true); err != nil {
		return err
	}
	buf := make([]byte, min(size, MostData))
	for at := int64(0); at < size; at += int64(len(buf)) {
		buf = buf[:min(int64(len(buf)), size-at)]
		if _, err := io.ReadFull(from, buf); err != nil {
			return err
		}
		if err := s.Data(at, buf); err != nil {
			return err
		}
	}
	return nil
}

// MostData bounds what one call of Data writes.
const MostData = maxData

// Hole punches a hole in the file.
func (s *Steps) Hole(at, size int64) error {
	return s.out.record(record{Do: doHole, At: at, Size: size}, nil)
}

// Drop removes a file.
func (s *Steps) Drop(name string) error { return s.out.record(record{Do: doDrop, Path: name}, nil) }

// End ends the pass.
func (s *Steps) End() error {
	if err := s.out.record(record{Do: doEnd}, nil); err != nil {
		return err
	}
	return s.out.Flush()
}
