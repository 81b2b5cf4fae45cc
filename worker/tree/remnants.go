package tree

import (
	"context"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/files"
)

// Remnants is what a host has of a migration whose tree has died on the target after COMMIT: the files there, and the
// frozen tree on the source. Its methods work after a reboot too, when there is no Reservation any more.
type Remnants interface {
	// Changed reports whether the target's files may have changed since a moment of this boot. No process of the tree may
	// be left. An error means that some of the files are gone or unreadable.
	Changed(ctx context.Context, id migration.ID, since files.Moment) (bool, error)
	// Files says what a target that has rebooted has of the tree's files.
	Files(id migration.ID) workerapi.FilesState
	// SetAside renames the target's files, so that Reservation.Discard and Host.Vacate do not remove them. Idempotent.
	SetAside(ctx context.Context, id migration.ID) error
	// Stay is Reservation.Keep for a target that has rebooted. Idempotent.
	Stay(ctx context.Context, id migration.ID) error
	// KeepsImages reports whether a source needs that directory since SourceTree.Keep.
	KeepsImages(images string) bool
}

// NoRemnants is the Remnants of a Host that lacks the feature. It proves nothing, and keeps nothing.
type NoRemnants struct{}

// Changed implements Remnants.
func (NoRemnants) Changed(context.Context, migration.ID, files.Moment) (bool, error) {
	return true, nil
}

// Files implements Remnants.
func (NoRemnants) Files(migration.ID) workerapi.FilesState { return "" }

// SetAside implements Remnants.
func (NoRemnants) SetAside(context.Context, migration.ID) error { return nil }

// Stay implements Remnants.
func (NoRemnants) Stay(context.Context, migration.ID) error { return nil }

// KeepsImages implements Remnants.
func (NoRemnants) KeepsImages(string) bool { return false }
