package setup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"drover/internal/crypto/recoverykey"
	"drover/internal/durable"
	"drover/internal/errs"
)

// RecoveryKey returns the public half of the recovery key in a file. If there is no such file, it first writes a new key
// there, and reports that as made. fileOrPublic may also be the public half itself.
func RecoveryKey(fileOrPublic string) (public recoverykey.Public, made bool, err error) {
	if public = recoverykey.Public(fileOrPublic); public.Check() == nil {
		return public, false, nil
	}
	file := fileOrPublic
	switch err := recoverykey.CheckFileName(file); {
	case err != nil:
		return "", false, err
	case file == "" || file == "-":
		return "", false, errs.New(errs.Invalid, "the recovery key needs a file")
	case strings.HasPrefix(file, "age1") && len(file) > 40 && !strings.ContainsAny(file, "/."):
		return "", false, errs.New(errs.Invalid, "the public half %s is mistyped", file)
	}
	var key recoverykey.Key
	if _, err = os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
		if key, err = recoverykey.New(); err == nil {
			err = writeNew(file, key.Text())
		}
		if made = err == nil; made {
			err = durable.Sync(filepath.Dir(file))
		}
	} else {
		key, err = recoverykey.Load(file, nil)
	}
	if err != nil {
		return "", made, err
	}
	return key.Public(), made, nil
}

// ReadRecoveryKey returns the public half that the first coordinator must put into the record, or "" if there is none.
func ReadRecoveryKey(file string) (recoverykey.Public, error) {
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	public := recoverykey.Public(strings.TrimSpace(string(text)))
	if err == nil {
		err = public.Check()
	}
	if err != nil {
		return "", errs.New(errs.Invalid, "read %s: %w", file, err).WithNext("move it away; drover cluster recovery-key FILE sets the key")
	}
	return public, nil
}

// recoveryKey makes or reads the recovery key, and leaves its public half for the coordinator.
func (n Cluster) recoveryKey(made *undo) error {
	if n.RecoveryKey == "" {
		return nil
	}
	if filepath.Dir(n.RecoveryKey) == n.ClientDir {
		if err := made.directory(n.ClientDir); err != nil {
			return err
		}
	}
	public, isNew, err := RecoveryKey(n.RecoveryKey)
	if isNew {
		made.add(n.RecoveryKey)
	}
	if err != nil {
		return err
	}
	made.add(n.Coordinator.RecoveryKeyFile())
	return errs.WrapAs(errs.Failed, durable.Replace(n.Coordinator.RecoveryKeyFile(), []byte(public+"\n")), "store the recovery key's public half")
}
