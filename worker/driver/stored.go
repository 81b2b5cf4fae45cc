package driver

import (
	"context"
	"encoding/json"
	"io"

	"drover/internal/errs"
	"drover/worker/driver/container/manager"
	"drover/worker/files"
)

// Setup is what a manager needs to run a tree on a host that has never had it. It is stored in manifests.
type Setup struct {
	UnitFiles []manager.UnitFile `json:"unit_files,omitempty"` // of a service
	Container *manager.Saved     `json:"container,omitempty"`
	// Configuration has the sums of settings that releases up to 0.4.0 have stored. It is not used.
	Configuration json.RawMessage `json:"configuration,omitempty"`
}

// Images returns the ids of the images that are stored with a container, its own first.
func (s Setup) Images() []string {
	if s.Container == nil {
		return nil
	}
	return append([]string{s.Container.Needs.Image}, s.Container.Records.Rest.ImageIDs()...)
}

// IsOfProject reports whether the tree is a container of a compose project.
func (s Setup) IsOfProject() bool { return s.Container != nil && s.Container.Needs.Project != "" }

// Stored is what a Driver reads of a checkpoint or restore point.
type Stored struct {
	Setup
	Unit string // the service that the tree was
	// FilesOnly says that the workload is to start afresh, without its processes.
	FilesOnly bool
	// Image writes a container's image, as Storer.SaveImage did.
	Image func(to io.Writer) error
	// Has reports whether the directory with that number was stored.
	Has func(number int) bool
	// Fill copies stored directories into those of the same numbers. It skips any that were not stored.
	Fill func(ctx context.Context, into files.List) error
}

// LoadImage gives the container's images to a manager, unless that has them.
func (s Stored) LoadImage(ctx context.Context, m manager.Images) error {
	for _, id := range s.Images() {
		if err := s.load(ctx, m, id); err != nil {
			return err
		}
	}
	return nil
}

// load loads all images if the one with that id is missing.
func (s Stored) load(ctx context.Context, m manager.Images, id string) error {
	if has, err := m.HasImage(ctx, id); err != nil || has {
		return err
	}
	var unread error // it explains more than what the manager then says
	err := files.Pipe(func(to io.Writer) error { unread = s.Image(to); return unread }, func(from io.Reader) error {
		err := m.LoadImage(ctx, id, from)
		_, _ = io.Copy(io.Discard, from) // Image has the error
		return err
	})
	if unread != nil {
		err = unread
	}
	return errs.Wrap(err, "load image %.12s", id)
}
