package transfer

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"drover/internal/errs"
)

// fileSum is a file's entry in the manifest.
type fileSum struct {
	kind string
	meta []byte
	size uint64
	sum  [32]byte
}

// File sends a file. Call it between rounds, between spaces or after the last space. kind (1 to 32 bytes) and meta (at
// most 64 KiB) are passed to the target. size is the number of bytes that r must yield, or -1 for any. A different size
// fails the stream, because the target already has part of the file.
func (s *Sender) File(kind string, meta []byte, size int64, r io.Reader) error {
	if err := s.QueueFile(kind, meta, size, r); err != nil {
		return err
	}
	return s.flush()
}

// QueueFile is like File, for one of many small files. The end of the file may not be sent until the next File,
// EndRound or Finish, so that the pipeline handles such files in batches.
func (s *Sender) QueueFile(kind string, meta []byte, size int64, r io.Reader) error {
	if len(kind) == 0 || len(kind) > kindMax || len(meta) > metaMax {
		return errs.New(errs.Invalid, "file of kind %q with %d bytes of metadata: at most %d and %d bytes: %w", kind, len(meta), kindMax, metaMax, ErrMisuse)
	}
	head := append(append([]byte{byte(len(kind))}, kind...), meta...)
	if err := s.add(item{op: opFrame, frame: &outFrame{kind: fFile, sealed: plainFrame(fFile, head)}}, nil); err != nil {
		return err
	}
	f := &fileSum{kind: kind, meta: append([]byte(nil), meta...)}
	if err := s.content(f, r); err != nil {
		return s.fatal(fmt.Errorf("send file of kind %s: %w", kind, err))
	}
	if size >= 0 && f.size != uint64(size) {
		return s.fatal(errs.New(errs.Failed, "send file of kind %s: it has %d bytes, not %d: it was changed meanwhile", kind, f.size, size))
	}
	tail := append(binary.LittleEndian.AppendUint64(nil, f.size), f.sum[:]...)
	return s.add(item{op: opFrame, frame: &outFrame{kind: fClose, sealed: plainFrame(fClose, tail)}, file: f}, nil)
}

func (s *Sender) content(f *fileSum, r io.Reader) error {
	sum := sha256.New()
	for {
		buf := newBuffer()
		n, err := io.ReadFull(r, buf[headSize:headSize+dataMax])
		buf = buf[:headSize+n]
		if n > 0 {
			sum.Write(buf[headSize:])
			f.size += uint64(n)
			s.count.file(n)
		}
		if err := s.data(buf); err != nil {
			return err
		}
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			sum.Sum(f.sum[:0])
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// minCompressedFile is the smallest amount of file data that is compressed, in bytes.
const minCompressedFile = 2 << 10

// data sends part of a file and takes ownership of buf. Most images of a dump are tiny, so small parts share a block
// with their FILE and CLOSE frames.
func (s *Sender) data(buf []byte) error {
	if len(buf)-headSize >= minCompressedFile {
		return s.frame(&outFrame{kind: fData, buf: buf})
	}
	defer putBuffer(buf)
	if len(buf) == headSize {
		return nil
	}
	return s.add(item{op: opFrame, frame: &outFrame{kind: fData, sealed: plainFrame(fData, buf[headSize:])}}, nil)
}

// frame queues a frame after all earlier calls. It ends the block, so the pipeline's depth limits the frames in
// progress.
func (s *Sender) frame(f *outFrame) error {
	if err := s.add(item{op: opFrame, frame: f}, nil); err != nil {
		return err
	}
	return s.flush()
}

// fatal ends the stream.
func (s *Sender) fatal(err error) error {
	s.fail(err)
	return s.broken()
}
