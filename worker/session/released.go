package session

import (
	"context"
	"log/slog"
	"net"
	"time"

	"drover/engine/track"
	"drover/internal/crypto/pki"
	workerapi "drover/worker/api"
	"drover/worker/internal/host/pace"
	"drover/worker/internal/released"
	"drover/worker/internal/session"
	"drover/worker/internal/session/hostmem"
	"drover/worker/journal"
)

// Config is what a Registry needs of its host.
type Config struct {
	Host    string // this host's name
	Boot    string // its boot id, "" if it is not known
	Trees   released.Host
	Journal *journal.Journal
	// Dial opens a channel (link.ChannelPages, link.ChannelFiles) to another worker. permit is the transfer certificate
	// (OpenRequest.Permit), bound to t.
	Dial func(ctx context.Context, channel string, to workerapi.Peer, t pki.Transfer, permit string) (net.Conn, error)
	// Tracker makes the tracker of that name ("" chooses the best one) for a tree; dir is an empty directory in memory.
	Tracker func(ctx context.Context, name string, sourceTree released.SourceTree, dir string) (track.Tracker, error)
	// Images is a directory in memory (tmpfs), 0700, for the images of sources.
	Images string
	// MemoryFree returns the bytes of memory available for trees. Reservations are not subtracted.
	MemoryFree func() (int64, error)
	// MemoryLimit caps the bytes reserved for incoming trees; 0 means all free memory.
	MemoryLimit int64
	Stores      hostmem.Stores
	// CPU and Nice limit the CPU use of copying. nil means no limit, at the worker's own priority.
	CPU  *pace.CPU
	Nice *pace.Nice
	// StillFor overrides two stall timeouts: that of the filler, after which the running tree is killed so that the
	// source can resume (default 10 s), and that of sending a frozen tree, after which the cut-over is cancelled
	// (default 1 min).
	StillFor time.Duration
	Log      *slog.Logger
}

// New returns an empty registry. Call Recover next.
func New(cfg Config) *Registry {
	return session.New(session.Config{
		Host:        cfg.Host,
		Boot:        cfg.Boot,
		Trees:       released.LiveHost(cfg.Trees),
		Journal:     cfg.Journal,
		Dial:        cfg.Dial,
		Tracker:     released.LiveTracker(cfg.Tracker),
		Images:      cfg.Images,
		MemoryFree:  cfg.MemoryFree,
		MemoryLimit: cfg.MemoryLimit,
		Stores:      cfg.Stores,
		CPU:         cfg.CPU,
		Nice:        cfg.Nice,
		StillFor:    cfg.StillFor,
		Log:         cfg.Log,
	})
}
