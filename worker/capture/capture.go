package capture

import (
	"context"
	"io"
	"log/slog"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/track"
	"drover/worker/files"
	"drover/worker/files/mirror"
)

// Subject is the tree that is captured, and the ways to read it.
type Subject struct {
	Tree   engine.Tree
	Engine engine.Engine // that dumps it

	// Tracker finds the pages that have changed. It is nil if the rounds copy no memory. The caller closes it.
	Tracker track.Tracker
	// OpenMemory opens the memory of the held tree.
	OpenMemory func(engine.Tree) (track.Memory, error)

	// Files lists the directories of a pass.
	Files func(context.Context, mirror.When) (files.List, error)
	// Writers lists the processes that may write to them.
	Writers func() []int
	// Tmpfs opens the tree's own tmpfs mounts, whose files are copied too. If it is nil, they are left to CRIU.
	Tmpfs func() ([]files.OpenedTmpfs, error)

	Log *slog.Logger
}

// Sink is where the files of a capture go. If the capture has a Tracker, its sink must be a MemorySink.
type Sink interface {
	// Files calls write, which writes one pass of package mirror over these directories, and passes that on.
	Files(ctx context.Context, dirs files.List, write func(io.Writer) error) error
}

// MemorySink is a Sink that also takes memory. Its methods are never called concurrently.
type MemorySink interface {
	Sink

	// BeginPages and EndPages enclose the other calls of one pass. gone lists the spaces that no longer exist.
	BeginPages() error
	EndPages(gone []image.Space) error

	// Pages takes pages that have changed, in any order. data is valid only during the call.
	Pages(s image.Space, addr uint64, data []byte) error

	// The last pass follows the dump, and says where each page of the tree is. It has MapSpace for each space, and then its
	// ranges by rising address. flags are those of CRIU's pagemap.
	MapSpace(s image.Space) error
	// MapUnchanged is for pages that are as the last call of Pages for them had them.
	MapUnchanged(s image.Space, addr uint64, flags uint32, pages uint64) error
	// MapRead is for pages that were just read from the tree.
	MapRead(s image.Space, addr uint64, flags uint32, data []byte) error
	// MapDumped is for pages that CRIU has written into its images. A sink reads the content of all such ranges, or of none.
	MapDumped(s image.Space, e image.Entry, content io.Reader) error
}

// Capture copies one tree into one Sink, once or for a series of restore points. Each step copies only what has changed
// since the step before. It is not safe for concurrent use, except where a method says so.
type Capture struct {
	Subject

	// Lend grants memory for the digests of files; see mirror.PassOptions. It may be nil.
	Lend func(need int64) int64
	// OnCost is told how long each part of a frozen tree has taken to copy, with a name for people. It may be nil.
	OnCost func(what string, took time.Duration)
	// Level is that of the log's lines about a frozen tree.
	Level slog.Level

	sink   Sink
	memory MemorySink // sink again; nil without a Tracker
	sender *files.Sender

	// These are about the latest attempt to dump.
	changes    *track.Changes // of the memory between the last round and the freeze; nil if they are unknown
	copying    *copying       // nil unless the changes were copied while CRIU dumped
	stillSince time.Time
	wasFull    bool
	warned     bool // the log says that lazy dumps are refused
}

// New returns a capture that has copied nothing yet. The caller closes it.
func New(s Subject, sink Sink) *Capture {
	c := &Capture{Subject: s, sink: sink, sender: files.NewSender(s.Log), Level: slog.LevelDebug}
	if s.Tracker != nil {
		c.memory = sink.(MemorySink)
	}
	return c
}

// Close stops what is still being copied, and frees what is known of the files. It does not affect the tree.
func (c *Capture) Close() {
	c.StopCopying()
	c.sender.Close()
}

// spent reports a cost of the frozen tree.
func (c *Capture) spent(what string, took time.Duration) {
	if c.OnCost != nil {
		c.OnCost(what, took)
	}
}
