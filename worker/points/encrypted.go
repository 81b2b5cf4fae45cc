package points

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// noteKey says by which key the content of a new point is encrypted, unless it is plain.
func noteKey(dir string, key *atrest.Key) error {
	if key == nil {
		return nil
	}
	return os.WriteFile(filepath.Join(dir, keyFile), []byte(key.ID()), 0o600)
}

// keyOf returns the ID of the key that the content of a point is encrypted by, "" if it is plain.
func keyOf(dir string) string {
	id, _ := os.ReadFile(filepath.Join(dir, keyFile)) // a point without it does not open by a key
	return string(id)
}

// KeyFor returns the key for a checkpoint's files, or nil if they are not encrypted. Only restore points can be. secret
// comes from the restore order.
func KeyFor(dir string, secret keyring.Secret) (*atrest.Key, error) {
	id := keyOf(dir)
	if id == "" {
		return nil, nil //nolint:nilnil // the files are plain
	}
	key, err := atrest.NewKey(secret)
	switch {
	case err != nil:
		return nil, err
	case key == nil:
		return nil, errs.New(errs.Refused, "it is encrypted, and no key came with the order to restore it").
			WithNext("the coordinators have the key as long as they know the service; otherwise the recovery key opens it: see drover take-over --help")
	case key.For(id) == nil:
		return nil, errs.New(errs.Refused, "it is encrypted by another key than the service's").
			WithNext("choose a point of this service: drover list points; a service that was removed has taken its key along")
	}
	return key.For(id), nil
}

// Decrypt writes the images and the manifest of a point to another directory.
func Decrypt(from, to *os.Root, key *atrest.Key) error {
	all, err := fs.ReadDir(from.FS(), ".")
	if err != nil {
		return err
	}
	for _, e := range all {
		if e.Name() == Files || Apart(e.Name()) {
			continue
		}
		if err := decrypt(from, to, e.Name(), key); err != nil {
			return err
		}
	}
	return nil
}

func decrypt(from, to *os.Root, name string, key *atrest.Key) error {
	in, err := from.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err == nil {
		err = osfile.CheckOwned(name, info)
	}
	if err == nil && !info.Mode().IsRegular() {
		err = errs.New(errs.Refused, "%s is not a regular file", name)
	}
	if err != nil {
		return err
	}
	out, err := to.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = io.CopyBuffer(struct{ io.Writer }{out}, io.NewSectionReader(atrest.Open(in, key), 0, atrest.SizeOf(info.Size())), make([]byte, 512<<10))
	return errors.Join(err, out.Close())
}
