package image

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// A restore changes some images for CRIU. It keeps their originals under other names, and puts them back for the next one.

func originalOf(dir, name string) string {
	return filepath.Join(dir, strings.TrimSuffix(name, ".img")+".whole")
}

// keepOriginal comes before an image is replaced. Only its first call for an image counts.
func keepOriginal(dir, name string) error {
	if err := os.Link(filepath.Join(dir, name), originalOf(dir, name)); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// ReturnOriginals undoes WithholdQueues, Unbind and Disconnect, also if a crash has interrupted them. It is idempotent.
func ReturnOriginals(dir string) error {
	return errors.Join(returnOriginal(dir, queuesImage), returnOriginal(dir, filesImage))
}

func returnOriginal(dir, name string) error {
	original := originalOf(dir, name)
	_, err := os.Lstat(original)
	if err == nil {
		err = os.Rename(original, filepath.Join(dir, name))
	}
	if err == nil {
		err = os.Remove(original) // a rename between two links of one file leaves both
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
