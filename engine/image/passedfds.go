package image

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// passedFDsFile is written on the host that restores. It is no image, so that no source can send one.
const passedFDsFile = "drover-loans.json"

// Lend names the descriptors of an engine.Lender that a restore from dir inherits, by their keys.
func Lend(dir string, descriptors map[string]int) error {
	text, err := json.Marshal(descriptors)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, passedFDsFile), text, 0o600)
}

// Loans returns what Lend has written, if anything.
func Loans(dir string) (descriptors map[string]int, err error) {
	text, err := os.ReadFile(filepath.Join(dir, passedFDsFile))
	if err == nil {
		err = json.Unmarshal(text, &descriptors)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return descriptors, err
}
