// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package tmpfs forwards to worker/internal/files/tmpfs.
//
// Deprecated: drover no longer uses this path.
package tmpfs

import "drover/worker/internal/files/tmpfs"

const Most = tmpfs.Most

type (
	Kind   = tmpfs.Kind
	Mount  = tmpfs.Mount
	Opened = tmpfs.Opened
	Place  = tmpfs.Place
)

var (
	Own    = tmpfs.Own
	Path   = tmpfs.Path
	Used   = tmpfs.Used
	UsedIn = tmpfs.UsedIn
)
