package engine

import (
	"errors"

	"drover/internal/model/migration"
)

// Errors of an Engine, possibly wrapped.
var (
	ErrGone        = errors.New("the tree is gone")
	ErrBusy        = errors.New("the tree is already being dumped")
	ErrDecided     = errors.New("the hold has already ended with the opposite verdict")
	ErrLost        = errors.New("the engine's process died while it held the tree")
	ErrBadImage    = migration.ErrBadImage
	ErrUnsupported = errors.New("the tree uses something that cannot be dumped")
	ErrMoment      = migration.ErrMoment // a retry may succeed
	ErrNotLazy     = errors.New("the memory cannot be left out of CRIU's images")
	ErrConflict    = errors.New("something on this host is in the way") // pid, port, file, address
)

// ErrAbandoned means that the filler of a lazy restore has failed only because the restore did.
var ErrAbandoned = errors.New("abandoned the restore")
