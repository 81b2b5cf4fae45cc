package points

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

func formatOf(dir string) int {
	if _, packed := packedIn(dir); packed {
		return packedFormat
	}
	if keyOf(dir) == "" {
		return plainFormat
	}
	return encryptedFormat
}

// state is the file that marks a point's directory complete and flushed.
type state struct {
	Format int `json:"format"`
	workerapi.Point
}

func readPoint(dir string) (workerapi.Point, error) {
	s, err := readState(dir)
	return s.Point, err
}

func readState(dir string) (s state, err error) {
	b, err := readChecked(filepath.Join(dir, stateFile))
	switch twin, failed := readChecked(filepath.Join(dir, stateTwin)); {
	case err != nil && !errors.Is(failed, fs.ErrNotExist), failed == nil && describesNewer(twin, b):
		b, err = twin, failed
	default:
		err = allowUnchecked(err)
	}
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	if err == nil && s.Format != formatOf(dir) {
		err = errs.New(errs.Refused, "the restore point in %s has format %d, which this release does not know", dir, s.Format)
		if s.Format == encryptedFormat {
			err = errors.New(keyFile + " is missing")
		}
	}
	s.Dir = dir
	return s, err
}

// describesNewer reports whether state file a is of a newer point than b. Of two that differ the newer one counts:
// verification would overwrite a point that passes for an older one.
func describesNewer(a, b []byte) bool {
	var p, q state
	return !bytes.Equal(a, b) && json.Unmarshal(a, &p) == nil && json.Unmarshal(b, &q) == nil && p.Compare(q.Point) > 0
}

// writePoint flushes a point's directory and marks it complete.
func writePoint(dir string, p workerapi.Point) error { return writeState(dir, state{formatOf(dir), p}) }

func writeState(dir string, s state) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	if err := unix.Syncfs(int(d.Fd())); err != nil {
		return err
	}
	text, err := json.Marshal(s)
	if err == nil {
		err = writeChecked(filepath.Join(dir, stateFile), text)
	}
	if err != nil {
		return err
	}
	if err := writeChecked(filepath.Join(dir, stateTwin), text); err != nil {
		return err
	}
	return unmark(dir)
}

// writeJSON replaces a file by one that survives a power cut.
func writeJSON(path string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return durable.Replace(path, b)
}
