package api

import (
	"encoding/binary"
	"io"

	"drover/internal/errs"
)

// Piece is a part of a workload's output, as LogOptions.Pieces asks for it.
type Piece struct {
	Stream string // "stdout" or "stderr"; "" marks a note to the reader
	// At is the offset of Data in the stream, which stays valid when the workload moves.
	At   int64
	Data []byte
}

// pieceStreams maps a header's first byte to Piece.Stream.
var pieceStreams = []string{"", "stdout", "stderr"}

const (
	pieceHeader = 1 + 8 + 4 // the stream, At, and how long Data is
	maxPiece    = 1 << 20
)

// WritePiece writes a piece in one call of w.
func WritePiece(w io.Writer, p Piece) error {
	b := make([]byte, pieceHeader, pieceHeader+len(p.Data))
	for i, s := range pieceStreams {
		if s == p.Stream {
			b[0] = byte(i)
		}
	}
	binary.BigEndian.PutUint64(b[1:], uint64(p.At))
	binary.BigEndian.PutUint32(b[9:], uint32(len(p.Data)))
	_, err := w.Write(append(b, p.Data...))
	return err
}

// PieceReader is a writer that calls Got with each complete piece written to it. Data is valid only during that call.
type PieceReader struct {
	Got  func(Piece) error
	rest []byte
}

func (r *PieceReader) Write(b []byte) (int, error) {
	r.rest = append(r.rest, b...)
	all := r.rest
	for len(all) >= pieceHeader {
		n := binary.BigEndian.Uint32(all[9:])
		if int(all[0]) >= len(pieceStreams) || n > maxPiece {
			return 0, errs.New(errs.Failed, "received a malformed piece of a service's output")
		}
		end := pieceHeader + int(n)
		if len(all) < end {
			break
		}
		p := Piece{Stream: pieceStreams[all[0]], At: int64(binary.BigEndian.Uint64(all[1:])), Data: all[pieceHeader:end]}
		if err := r.Got(p); err != nil {
			return 0, err
		}
		all = all[end:]
	}
	r.rest = append(r.rest[:0], all...)
	return len(b), nil
}
