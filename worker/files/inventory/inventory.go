package inventory

import (
	"context"
	"log/slog"
	"runtime"
	"sync"

	"drover/worker/host/packages"
)

// Config says which files an Inventory lists.
type Config struct {
	Root string // prefix of every path; "" except in tests
	// Hidden are directories that are left out wherever they are mounted, such as drover's own.
	Hidden []string
	// OnUse is called when a process has opened or changed a local file. It must be quick, and may be nil.
	OnUse func(Use)
	Log   *slog.Logger
}

// Use is what a process has done to a local file.
type Use struct {
	Pid     int
	Path    string
	Changed bool // else it has opened the file
}

// Inventory knows the local files of a host. It is safe for concurrent use.
type Inventory struct {
	cfg   Config
	watch *watch // nil if the kernel has no fanotify

	renewing sync.Mutex // is held while the packages or the mounts are read anew

	mu          sync.Mutex
	top         *dir
	byHandle    map[handle][]*dir // several if a directory is mounted twice
	muted       []*dir            // those that do not report all opened files
	polled      int               // the sum of all directories' field of that name
	checkpoints map[*dir]bool
	rules       *rules
	generation  Generation
	sums        map[string]cachedSum
}

// Generation counts the changes that an Inventory has found.
type Generation uint64

// rules say which files are local. They are replaced, and never changed.
type rules struct {
	packages packages.Files
	stamp    packages.DatabaseStamp
	// foreign are the mount points of file systems that are not the host's own disks, and the hidden directories.
	foreign Paths
	mounts  []string // all mount points
}

// Open returns an inventory that has listed nothing yet. Until Run is called, it gets events only when it is asked.
func Open(cfg Config) *Inventory {
	inv := &Inventory{cfg: cfg, top: &dir{path: "/"}, byHandle: map[handle][]*dir{}, checkpoints: map[*dir]bool{}, sums: map[string]cachedSum{}}
	inv.top.markStale()
	var err error
	if inv.watch, err = openWatch(); err != nil {
		cfg.Log.Warn("files are not watched, so each look at the host's files lists them all", "error", err)
	}
	return inv
}

// Close removes the marks. Run must have returned.
func (inv *Inventory) Close() { inv.watch.close() }

// Refresh lists the directories again that may have changed, except those in skip. What the other methods say afterwards
// is true for a moment after the call began, outside skip.
func (inv *Inventory) Refresh(ctx context.Context, skip Paths) error {
	inv.TakeEvents()
	if err := inv.renewRules(); err != nil {
		return err
	}
	inv.mu.Lock()
	if inv.watch == nil {
		inv.top.markAllStale()
	}
	inv.mu.Unlock()
	err := inv.listAll(ctx, skip)
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.top.settle(skip)
	return err
}

// listAll lists the stale directories from the top down, on all processors.
func (inv *Inventory) listAll(ctx context.Context, skip Paths) error {
	var work sync.WaitGroup
	helpers := make(chan struct{}, runtime.GOMAXPROCS(0)-1)
	var failed firstError
	var visit func(d *dir)
	visit = func(d *dir) {
		if ctx.Err() != nil || skip.Has(d.path) {
			return
		}
		next, err := inv.list(d)
		failed.note(err)
		for _, below := range next {
			select {
			case helpers <- struct{}{}:
				work.Go(func() {
					visit(below)
					<-helpers
				})
			default:
				visit(below)
			}
		}
	}
	visit(inv.top)
	work.Wait()
	failed.note(ctx.Err())
	return failed.err
}

type firstError struct {
	mu  sync.Mutex
	err error
}

func (f *firstError) note(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err == nil {
		f.err = err
	}
}

// Generation returns the present one.
func (inv *Inventory) Generation() Generation {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	return inv.generation
}

// ChangedSince reports whether a local file at or below a path has changed after a generation.
func (inv *Inventory) ChangedSince(file string, since Generation) bool {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	return inv.changedLocked(file) > since
}

// changedLocked returns the generation of the last change at or below a path.
func (inv *Inventory) changedLocked(file string) Generation {
	if d := inv.top.find(file); d != nil {
		return d.changed
	}
	if parent := inv.top.find(parentOf(file)); parent != nil {
		if f, has := parent.files[file]; has {
			return f.changed
		}
	}
	return inv.generation
}

// Packages returns the files of the host's packages, as of the last Refresh.
func (inv *Inventory) Packages() packages.Files {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	if inv.rules == nil {
		return packages.Files{}
	}
	return inv.rules.packages
}
