package points

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/recoverykey"
	"drover/internal/durable"
)

// WrappedKey returns the keys of the point in dir, wrapped for the recovery key. It is nil if the point has none.
func WrappedKey(dir string) recoverykey.Wrapped {
	f, err := os.Open(filepath.Join(dir, wrappedFile))
	if err != nil {
		return nil
	}
	defer f.Close()
	wrapped, _ := io.ReadAll(io.LimitReader(f, recoverykey.MaxWrapped)) // what is cut short does not open
	return wrapped
}

// WrappedKeys returns the different wrapped keys of a workload's points, the newest first.
func (s *Store) WrappedKeys(name string) (all []recoverykey.Wrapped) {
	var dirs []string
	s.mu.Lock()
	if k := s.all[name]; k != nil {
		dirs = append(dirs, k.sides[k.base].dir, k.copy().dir)
		for _, p := range k.points() {
			dirs = append(dirs, p.Dir)
		}
	}
	s.mu.Unlock()
	for _, dir := range dirs {
		w := WrappedKey(dir)
		if len(w) > 0 && !slices.ContainsFunc(all, func(has recoverykey.Wrapped) bool { return bytes.Equal(has, w) }) {
			all = append(all, w)
		}
	}
	return all
}

// noteWrapped stores the wrapped key in the directory of a new point.
func noteWrapped(dir string, wrapped recoverykey.Wrapped) error {
	if len(wrapped) == 0 {
		return nil
	}
	return os.WriteFile(filepath.Join(dir, wrappedFile), wrapped, 0o600)
}

// rewrap gives the sides an offer's wrapped key, if theirs is another or is damaged. So a new recovery key needs no whole
// point. It waits for no copy in progress: a side that misses it gets it with the next point. The caller holds kept.turn.
func (k *kept) rewrap(wrapped recoverykey.Wrapped, key *atrest.Key) error {
	for i := range k.sides {
		dir := k.sides[i].dir
		if len(wrapped) == 0 || bytes.Equal(WrappedKey(dir), wrapped) || key.For(keyOf(dir)) == nil {
			continue
		}
		draft := filepath.Join(k.dir, wrappedFile) // a copy of the side must not meet it
		err := durable.Write(draft, wrapped)
		if err == nil {
			err = os.Rename(draft, filepath.Join(dir, wrappedFile))
		}
		if err == nil {
			err = durable.Sync(dir)
		}
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
