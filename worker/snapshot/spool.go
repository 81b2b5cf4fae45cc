package snapshot

import (
	"io"
	"os"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// spool buffers in memory what the rounds and the freeze of a restore point copy, so that neither waits for the link.
type spool struct {
	file *os.File
	size int64
}

// spoolKept is the least memory that a spool retains between restore points.
const spoolKept = 64 << 20

func newSpool() (*spool, error) {
	file, err := osfile.InMemory("drover-point")
	if err != nil {
		return nil, errs.New(errs.Failed, "make room in memory for a restore point: %w", err)
	}
	return &spool{file: file}, nil
}

func (s *spool) Write(b []byte) (int, error) {
	n, err := s.file.WriteAt(b, s.size)
	s.size += int64(n)
	return n, err
}

// reset empties it.
func (s *spool) reset() { s.size = 0 }

// shrink frees the memory that a similar restore point would not need. Keeping the rest saves zeroing it during the
// next freeze.
func (s *spool) shrink() {
	_ = s.file.Truncate(max(spoolKept, min(2*s.size, 2*maxHeld))) // a failure only wastes memory
}

// copyTo writes the spool's content to out.
func (s *spool) copyTo(out io.Writer) error {
	_, err := io.CopyBuffer(out, io.NewSectionReader(s.file, 0, s.size), make([]byte, 256<<10))
	return err
}

// spill writes to a spool until that has limit bytes. Then it empties the spool into out, and writes the rest there.
type spill struct {
	held    *spool
	limit   int64
	out     io.Writer
	spilled bool
}

func (s *spill) Write(b []byte) (int, error) {
	if !s.spilled {
		if s.held.size+int64(len(b)) <= s.limit {
			return s.held.Write(b)
		}
		if err := s.held.copyTo(s.out); err != nil {
			return 0, err
		}
		s.held.reset()
		s.spilled = true
	}
	return s.out.Write(b)
}
