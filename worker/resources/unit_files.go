package resources

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/worker/driver/container/manager"
	"drover/worker/records"
)

// UnitNote returns the path where a container's unit files are staged until its move here ends.
func (h *Host) UnitNote(name string) string {
	return filepath.Join(h.Store.Home(name), "unit-files.json")
}

// NoteUnit stages an incoming container's unit files.
func (h *Host) NoteUnit(name string, files []manager.UnitFile) error {
	b, err := json.Marshal(files)
	if err != nil || len(files) == 0 {
		return err
	}
	return durable.Replace(h.UnitNote(name), b)
}

// InstallUnit installs the staged unit files, if any.
func (h *Host) InstallUnit(ctx context.Context, r records.Record) error {
	var files []manager.UnitFile
	b, err := os.ReadFile(h.UnitNote(r.Spec.Name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = json.Unmarshal(b, &files)
	}
	if err == nil {
		err = r.Service.InstallUnit(ctx, files)
	}
	if err != nil {
		return errs.New(errs.KindOf(err), "install the files of %s: %w", r.Service.Unit, err)
	}
	return durable.Remove(h.UnitNote(r.Spec.Name))
}
