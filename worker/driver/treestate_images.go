package driver

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/files"
)

// maxImageSize bounds what readImage reads, in bytes.
const maxImageSize = 256 << 20

// writeImage stores content as JSON in a file among the images. CRIU ignores the file, and it travels with the others.
// The name must have the form drover-*.img, because a move sends only images.
func writeImage(images *os.File, name string, content any) error {
	if ok, _ := filepath.Match("drover-*.img", name); !ok {
		return errs.New(errs.Failed, "write %s: only a file named drover-*.img travels with the images", name)
	}
	f, err := os.OpenFile(filepath.Join(files.Through(images), name), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|unix.O_NOFOLLOW, 0o600)
	if err == nil {
		err = errors.Join(json.NewEncoder(f).Encode(content), f.Close())
	}
	return errs.WrapAs(errs.Failed, err, "write %s", name)
}

// readImage decodes a file of writeImage into content. It leaves content unchanged if there is no such file.
func readImage(images *os.File, name string, content any) error {
	f, err := os.OpenFile(filepath.Join(files.Through(images), name), os.O_RDONLY|unix.O_NOFOLLOW, 0)
	if err == nil {
		defer f.Close()
		err = json.NewDecoder(io.LimitReader(f, maxImageSize)).Decode(content)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errs.New(errs.Invalid, "read %s: %w", name, err).WithNext("take the images again")
	}
	return nil
}
