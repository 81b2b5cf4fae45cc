package points

import (
	"bufio"
	"io"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
)

// Changes are one stream of S2 or of zstd. S2 takes less CPU time; zstd makes them smaller, for slow links.

const (
	s2First = 0xff // the first byte of a stream; zstd's is 0x28
	s2Block = 1 << 20
	// slowLink is the rate below which zstd keeps a link busy, in bytes a second.
	slowLink = 30 << 20
	// leastBacklog is the backlog, in bytes, that delayed acknowledgements do not explain.
	leastBacklog = 128 << 10
)

// isSlow reports whether the link that a point has just gone over is worth zstd.
func (s *sending) isSlow() bool { return float64(s.frames.n) < slowLink*s.waited.Seconds() }

// linkIsBehind reports whether written bytes wait for the network. A write is also slow when either host is short of CPU
// time, which zstd would make worse.
func (s *sending) linkIsBehind() bool {
	conn, ok := s.conn.(interface{ Backlog() (int, bool) })
	if !ok {
		return true
	}
	bytes, known := conn.Backlog()
	return !known || bytes >= leastBacklog
}

// compressed returns a writer of changes to all of them.
func compressed(all []*sending, slow bool) (io.WriteCloser, error) {
	if slow {
		return zstd.NewWriter(everybody(all), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	}
	w := s2.NewWriter(everybody(all), s2.WriterConcurrency(1), s2.WriterBlockSize(s2Block))
	return struct{ io.WriteCloser }{w}, nil // its ReadFrom takes a new buffer for each block
}

// decompressed reads changes. The caller calls end afterwards.
func decompressed(r io.Reader) (_ *bufio.Reader, end func(), _ error) {
	in := bufio.NewReader(r)
	first, err := in.Peek(1)
	if err != nil && err != io.EOF { //nolint:errorlint // the end of a reader is never wrapped
		return nil, nil, err
	}
	if err == nil && first[0] == s2First {
		return bufio.NewReaderSize(s2.NewReader(in, s2.ReaderMaxBlockSize(s2Block)), 64<<10), func() {}, nil
	}
	d, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(64<<20))
	if err != nil {
		return nil, nil, err
	}
	return bufio.NewReaderSize(d, 64<<10), d.Close, nil
}
