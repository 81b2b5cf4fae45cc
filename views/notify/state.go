package notify

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
)

const stateVersion = 1

// state is what a notifier keeps over a restart.
type state struct {
	Version int `json:"drover_notify"`
	detector
	Queue []queued `json:"queue"`
}

type queued struct {
	Event
	Queued time.Time `json:"queued"`
}

// load reads the file if it exists. It refuses a file with other content, which save would overwrite.
func (s *state) load(file string) error {
	info, err := os.Stat(file)
	if file == "" || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var text []byte
	if err == nil && info.Mode().IsRegular() {
		text, err = os.ReadFile(file)
	}
	if err != nil {
		return errs.New(errs.Failed, "read the notifier's state: %w", err)
	}
	if json.Unmarshal(text, s) != nil || s.Version != stateVersion {
		return errs.New(errs.Invalid, "%s is not a state file of this drover notify", file).
			WithNext("give --state a file that does not exist yet")
	}
	return nil
}

func (s *state) save(file string) error {
	if file == "" {
		return nil
	}
	s.Version = stateVersion
	text, err := json.Marshal(s)
	if err == nil {
		err = durable.ReplaceShared(file, text, 0o600)
	}
	if err != nil {
		return errs.New(errs.Failed, "save the notifier's state in %s: %w", file, err).
			WithNext("see that its directory exists and can be written")
	}
	return nil
}
