package workloads

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/worker/container"
)

// unitNote returns the path at which the files of a container's unit wait for the end of its move to this host.
func (h *Host) unitNote(name string) string {
	return filepath.Join(h.store.home(name), "unit-files.json")
}

func (h *Host) noteUnit(name string, files []container.UnitFile) error {
	b, err := json.Marshal(files)
	if err != nil || len(files) == 0 {
		return err
	}
	return durable.Replace(h.unitNote(name), b)
}

// installUnit installs the files that wait, if there are any.
func (h *Host) installUnit(ctx context.Context, r record) error {
	var files []container.UnitFile
	b, err := os.ReadFile(h.unitNote(r.Spec.Name))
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
	return os.Remove(h.unitNote(r.Spec.Name))
}

// retireUnit sets the files of a container's unit aside on the host that it has left. The move ends without that, too:
// the unit stays disarmed.
func (h *Host) retireUnit(ctx context.Context, r record) {
	if r.Role != migration.Source {
		return
	}
	if err := r.Service.RetireUnit(ctx); err != nil {
		h.log.Error("the files of a unit stay, although its container has left", "workload", r.Spec.Name, "unit", r.Service.Unit,
			"error", err, "next", "remove them before `drover rm`, or a boot starts it here")
	}
}
