package manager

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"drover/internal/durable"
	"drover/internal/errs"
)

// PolicyNote is the name of the note that has the restart policy of a disarmed container.
const PolicyNote = "drover-restart-policy"

// WriteNote durably writes a note: a small file in a manager's directory for a container, which says what Rearm has to
// do. The manager removes it with the container.
func WriteNote(dir, name, text string) error {
	return durable.Write(filepath.Join(dir, name), []byte(text))
}

// ReadNote returns the text of a note, or "" if there is none.
func ReadNote(dir, name string) (string, error) {
	b, err := os.ReadFile(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(b), err
}

// RestorePolicy calls set with the restart policy in dir's PolicyNote, and removes the note. It returns the policy that
// now applies: "always", "on-failure" or "no".
func RestorePolicy(dir string, stoppedByUser bool, set func(policy string) error) (string, error) {
	policy, err := ReadNote(dir, PolicyNote)
	if err != nil || policy == "" {
		return "no", err
	}
	if err := set(policy); err != nil {
		return "", err
	}
	switch policy, _, _ = strings.Cut(policy, ":"); {
	case stoppedByUser:
		policy = "no"
	case policy == "unless-stopped":
		policy = "always"
	}
	return policy, os.Remove(filepath.Join(dir, PolicyNote))
}

// StillDisarmed fails if a container that is moving has a restart policy.
func StillDisarmed(policy string) error {
	if policy == "" {
		return nil
	}
	return errs.New(errs.Conflict, "the container's restart policy was changed during the move").WithNext("try again")
}
