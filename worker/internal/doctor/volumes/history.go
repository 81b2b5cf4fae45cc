package volumes

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"slices"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/worker/internal/state/records"
)

// History is the path of a file that lists the directories discovered for a workload's checkpoints and restore points.
// Discovery needs it after a restart, when nothing shows any more that the program writes there. "" keeps no history.
type History string

// HistoryOf returns a workload's History in a worker's state directory.
func HistoryOf(stateDir, name string) History {
	if stateDir == "" {
		return ""
	}
	return History(records.DetectedFile(stateDir, name))
}

func (h History) read() (dirs []string, err error) {
	text, err := os.ReadFile(string(h))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &dirs)
	}
	if err != nil {
		return nil, errs.New(errs.Failed, "read %s: %w", h, err).WithNext("name the service's directories with --volume, and remove that file")
	}
	return dirs, nil
}

// add records directories. It writes only if one is new.
func (h History) add(dirs []string) error {
	had, err := h.read()
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(had, dirs))))
	if err != nil || h == "" || slices.Equal(all, had) {
		return err
	}
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return durable.Replace(string(h), text)
}
