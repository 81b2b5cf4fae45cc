package routed

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/wait"
)

// stored is the content of the file from which a host restores its routes after a boot.
type stored struct {
	Format   int         `json:"format"`
	View     routes.View `json:"view"`
	Cordoned bool        `json:"cordoned,omitempty"`
}

const storedFormat = 1

// viewStore keeps the latest view of the cluster's routes on disk. It writes in the background, so that a slow disk does not
// delay a change of routes.
type viewStore struct {
	file  string
	log   *slog.Logger
	dirty chan struct{} // has a value while the file is out of date
}

func newViewStore(stateDir string, log *slog.Logger) *viewStore {
	return &viewStore{filepath.Join(stateDir, "routes.json"), log, make(chan struct{}, 1)}
}

// load returns what the file holds, or zero values if it is missing or unreadable.
func (v *viewStore) load() (_ routes.View, cordoned bool) {
	var s stored
	b, err := os.ReadFile(v.file)
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	if err == nil && s.Format == storedFormat {
		return s.View, s.Cordoned
	}
	if !errors.Is(err, fs.ErrNotExist) {
		v.log.Warn("the stored routes cannot be read; the leader will send them again", "file", v.file, "error", err)
	}
	return routes.View{}, false
}

// markDirty makes run write the file again.
func (v *viewStore) markDirty() { nudge(v.dirty) }

// run writes what encode returns after each markDirty, until ctx is done. It repeats a write that has failed.
func (v *viewStore) run(ctx context.Context, encode func() ([]byte, error)) {
	for failed := false; wait.On(ctx, v.dirty) == nil; {
		b, err := encode()
		if err == nil {
			err = v.write(b)
		}
		if err != nil && !failed {
			v.log.Warn("the routes are not stored, so after a reboot this host would wait for a leader; retrying", "error", err)
		}
		if failed = err != nil; failed && wait.Sleep(ctx, tidyEvery) {
			v.markDirty()
		}
	}
}

// write replaces the file, or removes it if b is nil.
func (v *viewStore) write(b []byte) error {
	if b == nil {
		return errs.Except(os.Remove(v.file), fs.ErrNotExist)
	}
	return durable.Replace(v.file, b)
}
