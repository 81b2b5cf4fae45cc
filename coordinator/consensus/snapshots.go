package consensus

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"drover/coordinator/record"
	"drover/internal/durable"
)

// snapshots is Raft's file snapshot store, with an extra checksum over each snapshot's metadata. The metadata names the
// entries that the snapshot covers and the members, and Raft's own checksum covers only the state. A snapshot without
// the extra checksum is incomplete.
type snapshots struct {
	*raft.FileSnapshotStore
	dir string
}

const (
	metaFile = "meta.json" // Raft's name
	sumFile  = "meta.sha256"
)

func openSnapshots(dir string, log hclog.Logger) (*snapshots, error) {
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, keepSnapshots, log)
	if err != nil {
		return nil, err
	}
	return &snapshots{files, filepath.Join(dir, "snapshots")}, nil
}

// Create implements raft.SnapshotStore.
func (s *snapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, configured uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.FileSnapshotStore.Create(v, index, term, c, configured, t)
	if err != nil {
		return nil, err
	}
	return &sealingSink{SnapshotSink: sink, dir: filepath.Join(s.dir, sink.ID())}, nil
}

// sealingSink writes the metadata's checksum when a snapshot is complete.
type sealingSink struct {
	raft.SnapshotSink
	dir    string
	sealed bool // Close has succeeded; both Persist and Raft call it
}

// Close implements raft.SnapshotSink. Raft compacts the log only after it returns.
func (s *sealingSink) Close() error {
	if err := s.SnapshotSink.Close(); err != nil || s.sealed {
		return err
	}
	sum, err := sumOf(filepath.Join(s.dir, metaFile))
	if err == nil {
		err = durable.Replace(filepath.Join(s.dir, sumFile), []byte(sum)) // a torn checksum would count as damage
	}
	if err != nil { // Raft would keep the incomplete snapshot, and delete a complete one in its place
		return errors.Join(err, os.RemoveAll(s.dir))
	}
	s.sealed = true
	return nil
}

func sumOf(file string) (string, error) {
	b, err := os.ReadFile(file)
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:]) + "\n", nil
}

// verify reads every snapshot and returns the last index that the newest covers. It removes incomplete snapshots. A
// damaged one is an error even if an older one is intact, because the disk may have lost other data too.
func (s *snapshots) verify() (newest uint64, name string, err error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return 0, "", err
	}
	for _, e := range entries {
		if !e.IsDir() || strings.HasSuffix(e.Name(), ".tmp") {
			continue
		}
		dir := filepath.Join(s.dir, e.Name())
		want, err := os.ReadFile(filepath.Join(dir, sumFile))
		if errors.Is(err, os.ErrNotExist) {
			if err := os.RemoveAll(dir); err != nil {
				return 0, e.Name(), err
			}
			continue
		}
		is, err1 := sumOf(filepath.Join(dir, metaFile))
		if err := errors.Join(err, err1); err != nil {
			return 0, e.Name(), err
		}
		if is != string(want) {
			return 0, e.Name(), fmt.Errorf("its %s: %w", metaFile, errDamaged)
		}
		index, err := s.read(e.Name())
		if err != nil {
			return 0, e.Name(), err
		}
		newest = max(newest, index)
	}
	return newest, "", nil
}

// read loads a snapshot as a start would.
func (s *snapshots) read(id string) (index uint64, err error) {
	meta, r, err := s.Open(id)
	if err != nil {
		return 0, err
	}
	defer r.Close()
	if meta.ID != id {
		return 0, fmt.Errorf("its %s is of %q", metaFile, meta.ID)
	}
	if _, err := record.Load(r); err != nil {
		return 0, err
	}
	return meta.Index, nil
}
