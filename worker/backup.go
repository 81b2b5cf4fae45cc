package worker

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// This file stores the encrypted backups of the record that a leader sends, and applies their retention rule. It
// cannot read them. Start with backupStore.

const (
	timeLayout = "20060102T150405Z"
	suffix     = ".backup"
	latestName = "latest" + suffix // a link to the backup that came last
)

// backupStore keeps backups in Dir, as CLUSTER/TIME.backup. It is safe for concurrent use.
type backupStore struct {
	Dir string

	mu      sync.Mutex
	current string // the path of the backup that is arriving
	size    int64  // of its draft
}

// Add stores a piece, and returns the path that the backup has when it is complete. A first piece discards what has come
// of another backup.
func (s *backupStore) Add(p workerapi.BackupPiece) (path string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	dir := filepath.Join(s.Dir, p.Cluster)
	path = filepath.Join(dir, p.Time.UTC().Format(timeLayout)+suffix)
	draft := filepath.Join(s.Dir, ".arriving")
	flags := os.O_WRONLY | os.O_APPEND
	if p.Offset == 0 {
		s.current = path
		s.size = 0
		flags = os.O_WRONLY | os.O_CREATE | os.O_TRUNC
	}
	if s.current != path || s.size != p.Offset {
		return "", errs.New(errs.Conflict, "a piece of the backup %s has come out of turn", path).WithNext("try again")
	}
	if err = os.MkdirAll(dir, 0o700); err == nil {
		err = write(draft, flags, p.Data)
	}
	s.size += int64(len(p.Data))
	if err == nil && p.Last {
		s.current = ""
		err = complete(draft, path)
	}
	if err != nil {
		s.current = ""
		os.Remove(draft)
		return "", errs.New(errs.Failed, "store the backup %s: %w", path, err).WithNext("see that the disk has room")
	}
	if p.Last {
		err = errs.WrapAs(errs.Failed, prune(dir, p), "remove older backups")
	}
	return path, err
}

func write(file string, flags int, data []byte) error {
	f, err := os.OpenFile(file, flags, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

// complete gives the draft its name, and points the link at it.
func complete(draft, path string) error {
	dir := filepath.Dir(path)
	if err := os.Rename(draft, path); err != nil {
		return err
	}
	if err := os.Symlink(filepath.Base(path), draft); err != nil {
		return err
	}
	return errors.Join(os.Rename(draft, filepath.Join(dir, latestName)), durable.Sync(dir), durable.Sync(filepath.Dir(dir)))
}

// prune removes the backups before p's that its rule does not keep. It goes by the leader's clock alone, and leaves files
// with other names.
func prune(dir string, p workerapi.BackupPiece) error {
	entries, err := os.ReadDir(dir)
	if err != nil || len(p.Keep) == 0 {
		return err
	}
	var times []time.Time
	for _, e := range entries {
		stamp, ok := strings.CutSuffix(e.Name(), suffix)
		if at, err := time.Parse(timeLayout, stamp); ok && err == nil && !at.After(p.Time) {
			times = append(times, at)
		}
	}
	kept := p.Keep.Keeps(times, p.Time)
	for _, at := range times {
		if !slices.ContainsFunc(kept, at.Equal) {
			err = errors.Join(err, os.Remove(filepath.Join(dir, at.Format(timeLayout)+suffix)))
		}
	}
	return err
}
