package transfer

import (
	"cmp"
	"io"

	"drover/internal/model/migration"
)

// Target consumes what a Receiver receives. One goroutine calls its methods and those of its writers, in stream order.
// Any error ends the stream and is reported to the source.
type Target interface {
	// Limits is called once, first.
	Limits() Limits
	// File opens a file; only one is open at a time. The writer is closed once: after the content is complete and
	// verified, or after a failure, which Receive then returns.
	File(kind string, meta []byte) (io.WriteCloser, error)
	// Open begins a space; the one before has been closed. A space is opened once.
	Open(s Space) (PageWriter, error)
}

// Placer is a Target that can prepare spaces while the tree runs (Sender.Place).
type Placer interface {
	Target
	// Place reports the provisional content at an address. The final pass overrides it. content is valid only during
	// the call.
	Place(s Space, addr uint64, content []Content) error
}

// PageWriter takes one space's pages, at ascending addresses.
type PageWriter interface {
	// Entry receives a run of at most MaxRun pages, the concatenation of content. The slice is valid only during the
	// call.
	Entry(addr uint64, flags uint32, content []Content) error
	// Hole receives a run without content (Sender.MapAbsent).
	Hole(addr uint64, flags uint32, n uint64) error
	// Close is called once, after the space's last run, or after a failure, which Receive then returns.
	Close() error
}

// Limits restricts what a source may send. A zero field means the default at the end of its comment.
type Limits struct {
	Migration migration.ID    // the expected migration; any
	Epoch     migration.Epoch // the expected epoch, ignored if Migration is ""
	Slots     uint32          // pages held while the source runs; 2^20 (4 GiB)
	Pages     uint64          // mapped in the final pass, over all spaces; 2^24 (64 GiB)
	Spaces    int             // 65,536
	Files     int             // 65,536
	FileBytes uint64          // over all files; 2^40
	Room      Room            // for the slots; the zero value is memory for all
	Features  uint8           // bits that the caller defines (Sender.Features); none
}

func (l Limits) filled() Limits {
	l.Slots = cmp.Or(l.Slots, 1<<20)
	l.Pages = cmp.Or(l.Pages, 1<<24)
	l.Spaces = cmp.Or(l.Spaces, 1<<16)
	l.Files = cmp.Or(l.Files, 1<<16)
	l.FileBytes = cmp.Or(l.FileBytes, 1<<40)
	return l
}

// Result summarizes a received stream.
type Result struct {
	Root      [32]byte // the same on both sides
	Rounds    int
	Pages     uint64 // mapped
	Slots     int    // used in the store
	Spilled   int    // part of Slots that is on disk
	Spaces    int
	Files     int
	FileBytes uint64
	WireBytes uint64
}
