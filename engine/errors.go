package engine

import "errors"

// Errors of an Engine, possibly wrapped.
var (
	ErrGone        = errors.New("the tree is gone")
	ErrBusy        = errors.New("the tree is already being dumped")
	ErrDecided     = errors.New("the hold has already ended with the opposite verdict")
	ErrLost        = errors.New("the engine's process died while it held the tree")
	ErrNoTracking  = errors.New("the kernel has no soft-dirty tracking")
	ErrBadImage    = errors.New("the images are torn or in an unknown format")
	ErrUnsupported = errors.New("the tree uses something that cannot be dumped")
	ErrMoment      = errors.New("the tree cannot be dumped at this moment") // a retry may succeed
	ErrNotLazy     = errors.New("the memory cannot be left out of CRIU's images")
	ErrConflict    = errors.New("something on this host is in the way") // pid, port, file, address
)
