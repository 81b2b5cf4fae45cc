package image

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// passedFDsFile lists the descriptors that are passed to a restore. It is written on the host that restores. Its name
// is not that of an image, so the source of a move cannot send one.
const passedFDsFile = "drover-loans.json"

// WritePassedFDs records which descriptors the process named by engine.Lender passes to a restore from dir. descriptors maps the
// key under which CRIU inherits each file to its number in that process.
func WritePassedFDs(dir string, descriptors map[string]int) error {
	text, err := json.Marshal(descriptors)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, passedFDsFile), text, 0o600)
}

// ReadPassedFDs returns the passed descriptors that WritePassedFDs has recorded in dir, or nil if there are none.
func ReadPassedFDs(dir string) (descriptors map[string]int, err error) {
	text, err := os.ReadFile(filepath.Join(dir, passedFDsFile))
	if err == nil {
		err = json.Unmarshal(text, &descriptors)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return descriptors, err
}
