package setup

import (
	"errors"
	"io/fs"
	"os"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
)

// nextSuffix names the file of the authority's new key during a key change. It is stored beside the current signing
// key.
const nextSuffix = ".next"

// LoadAuthorities reads the signing key, and the new key if a key change is under way.
func LoadAuthorities(file string) (now, next *pki.Authority, err error) {
	if now, err = pki.LoadAuthority(file); err != nil {
		return nil, nil, err
	}
	next, err = pki.LoadAuthority(file + nextSuffix)
	if err != nil && errs.KindOf(err) != errs.NotFound {
		return nil, nil, err
	}
	return now, next, nil
}

// SaveAuthorities writes the new key before it overwrites the signing key, so that a crash in between loses neither.
func SaveAuthorities(file string, now, next *pki.Authority) error {
	if next != nil {
		if err := next.Save(file + nextSuffix); err != nil {
			return err
		}
		return now.Save(file)
	}
	if err := now.Save(file); err != nil {
		return err
	}
	if err := os.Remove(file + nextSuffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errs.New(errs.Failed, "remove the authority's old place: %w", err)
	}
	return nil
}
