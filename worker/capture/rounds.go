package capture

import (
	"context"
	"time"

	"drover/engine/track"
	"drover/worker/files/mirror"
)

// Schedule decides what each round copies, and when the rounds end.
type Schedule interface {
	// BeforeRound says what the next round copies.
	BeforeRound(ctx context.Context) (RoundOptions, error)
	// AfterRound reports whether another round follows. It may wait before it returns.
	AfterRound(ctx context.Context, r Round) (again bool, err error)
}

// RoundOptions says how a round differs from a plain one, which copies the changes of memory and then those of files.
type RoundOptions struct {
	// Tracker replaces the subject's for this round. It may be nil.
	Tracker track.Tracker
	// Pace is called before each piece of memory is passed on, and may wait. It may be nil.
	Pace func(bytes int) error
	// BeforeFiles is called between memory and files. It may be nil.
	BeforeFiles func(context.Context) error
	Files       FileScope
	// Describe adds to an error of the round which round it was. It may be nil.
	Describe func(error) error
}

// FileScope says whether a round copies files.
type FileScope int

const (
	AllFiles FileScope = iota
	// AllFilesAsLast is AllFiles for a capture without a dump, where any round may turn out to be the last.
	AllFilesAsLast
	// FilesIfMounted copies them only if the tree has mounted or unmounted a tmpfs.
	FilesIfMounted
	// NoFiles does not even look at the tree's mounts.
	NoFiles
)

// Round is what one round has found.
type Round struct {
	Memory track.RoundStats
	// Scanning is how long the tracker took for that, without the time in the sink.
	Scanning time.Duration

	Files     mirror.Found
	FilesTook time.Duration

	Took time.Duration
}

// Rounds copies the running tree until the schedule has enough.
func (c *Capture) Rounds(ctx context.Context, s Schedule) error {
	for again := true; again; {
		options, err := s.BeforeRound(ctx)
		if err != nil {
			return err
		}
		r, err := c.round(ctx, options)
		if err != nil && options.Describe != nil {
			return options.Describe(err)
		}
		if err != nil {
			return err
		}
		if again, err = s.AfterRound(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// round copies what has changed since the round before.
func (c *Capture) round(ctx context.Context, o RoundOptions) (r Round, err error) {
	begun := time.Now()
	defer func() { r.Took = time.Since(begun) }()
	if c.Tracker != nil {
		if r.Memory, r.Scanning, err = c.copyChangedPages(ctx, o); err != nil {
			return r, err
		}
	}
	if o.Files == NoFiles {
		return r, nil
	}
	if o.BeforeFiles != nil {
		if err := o.BeforeFiles(ctx); err != nil {
			return r, err
		}
	}
	mounted, err := c.meetMounts()
	if err != nil || o.Files == FilesIfMounted && !mounted {
		return r, err
	}
	filesBegun := time.Now()
	r.Files, err = c.copyFiles(ctx, mirror.PassOptions{Last: o.Files == AllFilesAsLast})
	r.FilesTook = time.Since(filesBegun)
	return r, err
}
