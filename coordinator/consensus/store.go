package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"drover/internal/durable"
)

// store keeps Raft's log and the node's term and vote in one file. Each value has a checksum over key and value, and
// the log's bounds are written in the transaction that changes them. A changed byte, or an entry missing at either end,
// is therefore detected when the file is opened (verify.go). Later damage is detected on read.
//
// It implements raft.LogStore, without gaps, and raft.StableStore. It is safe for concurrent use.
type store struct {
	db   *bbolt.DB
	path string

	beforeWrite func() error // see Config

	mu       sync.Mutex
	writes   int       // under way
	progress time.Time // when the last write ended, or the first of those under way began
	voteTerm []byte    // of a vote whose candidate is yet to be set
}

var (
	logBucket    = []byte("log")          // index, big endian → entry
	stableBucket = []byte("stable")       // key → value
	boundsKey    = []byte("bounds")       // in stableBucket: the log's first and last index, absent while it is empty
	voteTermKey  = []byte("LastVoteTerm") // Raft's name
	voteForKey   = []byte("LastVoteCand") // Raft's name
	castagnoli   = crc32.MakeTable(crc32.Castagnoli)
	errDamaged   = errors.New("its checksum is wrong")
	errKey       = errors.New("not found") // the text by which Raft knows it
)

// openStore opens the file, making it if there is none. It must have been verified and renewed.
func openStore(path string) (*store, error) {
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		if err := writeStore(path, func(*bbolt.Tx) error { return nil }); err != nil {
			return nil, err
		}
	}
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: 2 * time.Second})
	if err != nil {
		return nil, err
	}
	return &store{db: db, path: path}, nil
}

// writeStore makes a store with what fill puts into its empty buckets. The file gets its name only when it is whole, so
// that a crash leaves none that looks damaged.
func writeStore(path string, fill func(*bbolt.Tx) error) error {
	fresh := path + ".new"
	if err := os.RemoveAll(fresh); err != nil { // what a crash left
		return err
	}
	db, err := bbolt.Open(fresh, 0o600, nil)
	if err == nil {
		err = errors.Join(db.Update(func(tx *bbolt.Tx) error {
			_, err1 := tx.CreateBucket(logBucket)
			_, err2 := tx.CreateBucket(stableBucket)
			if err := errors.Join(err1, err2); err != nil {
				return err
			}
			return fill(tx)
		}), db.Close())
	}
	if err == nil {
		err = os.Rename(fresh, path)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(fresh))
	}
	return durable.Sync(filepath.Dir(path))
}

func (s *store) Close() error { return s.db.Close() }

// update runs a transaction that writes.
func (s *store) update(write func(*bbolt.Tx) error) error {
	s.mu.Lock()
	if s.writes++; s.writes == 1 {
		s.progress = time.Now()
	}
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.writes, s.progress = s.writes-1, time.Now()
	}()
	if s.beforeWrite != nil {
		if err := s.beforeWrite(); err != nil {
			return err
		}
	}
	return s.db.Update(write)
}

// stalled returns for how long writes have been waiting for the disk without one of them ending.
func (s *store) stalled() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writes == 0 {
		return 0
	}
	return time.Since(s.progress)
}

// IsMonotonic tells Raft that the log allows no gaps, so Raft clears it after installing a snapshot.
func (s *store) IsMonotonic() bool { return true }

// sealed prefixes a value with its checksum. open verifies and removes it.
func sealed(key, value []byte) []byte {
	sum := crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value)
	return append(binary.BigEndian.AppendUint32(nil, sum), value...)
}

func unsealed(key, raw []byte) ([]byte, error) {
	if len(raw) < 4 {
		return nil, errDamaged
	}
	value := raw[4:]
	if binary.BigEndian.Uint32(raw) != crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, value) {
		return nil, errDamaged
	}
	return value, nil
}

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

// encodeEntry encodes an entry's term, type, append time, length of the extensions, extensions and data. The index is
// omitted, because it is the key.
func encodeEntry(l *raft.Log) []byte {
	b := binary.BigEndian.AppendUint64(nil, l.Term)
	b = append(b, byte(l.Type))
	at := int64(0)
	if !l.AppendedAt.IsZero() {
		at = l.AppendedAt.UnixNano()
	}
	b = binary.BigEndian.AppendUint64(b, uint64(at))
	b = binary.BigEndian.AppendUint32(b, uint32(len(l.Extensions)))
	return append(append(b, l.Extensions...), l.Data...)
}

const entryHead = 8 + 1 + 8 + 4

func decodeEntry(index uint64, b []byte, l *raft.Log) error {
	if len(b) < entryHead || uint64(len(b)-entryHead) < uint64(binary.BigEndian.Uint32(b[17:])) {
		return fmt.Errorf("it has %d bytes, too few", len(b))
	}
	extensions := binary.BigEndian.Uint32(b[17:])
	*l = raft.Log{Index: index, Term: binary.BigEndian.Uint64(b), Type: raft.LogType(b[8])}
	if at := int64(binary.BigEndian.Uint64(b[9:])); at != 0 {
		l.AppendedAt = time.Unix(0, at)
	}
	rest := append([]byte(nil), b[entryHead:]...) // b is the file's
	l.Extensions, l.Data = rest[:extensions:extensions], rest[extensions:]
	if extensions == 0 {
		l.Extensions = nil
	}
	return nil
}

func (s *store) bound(last bool) (index uint64, err error) {
	err = s.db.View(func(tx *bbolt.Tx) error {
		c := tx.Bucket(logBucket).Cursor()
		key, _ := c.First()
		if last {
			key, _ = c.Last()
		}
		if key != nil {
			index = binary.BigEndian.Uint64(key)
		}
		return nil
	})
	return index, err
}

// FirstIndex implements raft.LogStore.
func (s *store) FirstIndex() (uint64, error) { return s.bound(false) }

// LastIndex implements raft.LogStore.
func (s *store) LastIndex() (uint64, error) { return s.bound(true) }

// GetLog implements raft.LogStore.
func (s *store) GetLog(index uint64, l *raft.Log) error {
	return s.db.View(func(tx *bbolt.Tx) error {
		key := indexKey(index)
		raw := tx.Bucket(logBucket).Get(key)
		if raw == nil {
			return raft.ErrLogNotFound
		}
		body, err := unsealed(key, raw)
		if err == nil {
			err = decodeEntry(index, body, l)
		}
		if err != nil {
			return fmt.Errorf("entry %d of the log %s is damaged: %w", index, s.path, err)
		}
		return nil
	})
}

// StoreLog implements raft.LogStore.
func (s *store) StoreLog(l *raft.Log) error { return s.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore. It returns when they are on the disk.
func (s *store) StoreLogs(logs []*raft.Log) error {
	return s.update(func(tx *bbolt.Tx) error {
		if err := closeGap(tx, logs); err != nil {
			return err
		}
		b := tx.Bucket(logBucket)
		for _, l := range logs {
			key := indexKey(l.Index)
			if err := b.Put(key, sealed(key, encodeEntry(l))); err != nil {
				return err
			}
		}
		return writeBounds(tx)
	})
}

// closeGap empties the log if the new entries would leave a gap. That happens if Raft installed a snapshot that covers
// all earlier entries, and stopped before it cleared the log. If there is no such snapshot, the next start detects the
// missing entries (verify.go).
func closeGap(tx *bbolt.Tx, logs []*raft.Log) error {
	last, _ := tx.Bucket(logBucket).Cursor().Last()
	if last == nil || len(logs) == 0 || logs[0].Index <= binary.BigEndian.Uint64(last)+1 {
		return nil
	}
	if err := tx.DeleteBucket(logBucket); err != nil {
		return err
	}
	_, err := tx.CreateBucket(logBucket)
	return err
}

// DeleteRange implements raft.LogStore.
func (s *store) DeleteRange(first, last uint64) error {
	return s.update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(logBucket)
		c := b.Cursor()
		var keys [][]byte // a cursor loses its place when it deletes
		for k, _ := c.Seek(indexKey(first)); k != nil && binary.BigEndian.Uint64(k) <= last; k, _ = c.Next() {
			keys = append(keys, append([]byte(nil), k...))
		}
		for _, k := range keys {
			if err := b.Delete(k); err != nil {
				return err
			}
		}
		return writeBounds(tx)
	})
}

// writeBounds notes where the log begins and ends, in the transaction that has moved it.
func writeBounds(tx *bbolt.Tx) error {
	c := tx.Bucket(logBucket).Cursor()
	first, _ := c.First()
	if first == nil { // do not call Last: it would loop forever over the emptied pages
		return tx.Bucket(stableBucket).Delete(boundsKey)
	}
	last, _ := c.Last()
	return tx.Bucket(stableBucket).Put(boundsKey, sealed(boundsKey, append(append([]byte(nil), first...), last...)))
}

// Set implements raft.StableStore. Raft sets a vote's term and then its candidate, and Set writes both together. A crash
// between them would leave a vote for the candidate of an earlier term, whose log nobody has checked.
func (s *store) Set(key, value []byte) error {
	s.mu.Lock()
	if bytes.Equal(key, voteTermKey) {
		defer s.mu.Unlock()
		s.voteTerm = value
		return nil
	}
	term := s.voteTerm
	s.mu.Unlock()
	return s.update(func(tx *bbolt.Tx) error {
		b := tx.Bucket(stableBucket)
		if bytes.Equal(key, voteForKey) {
			if err := b.Put(voteTermKey, sealed(voteTermKey, term)); err != nil {
				return err
			}
		}
		return b.Put(key, sealed(key, value))
	})
}

// Get implements raft.StableStore.
func (s *store) Get(key []byte) (value []byte, err error) {
	err = s.db.View(func(tx *bbolt.Tx) error {
		raw := tx.Bucket(stableBucket).Get(key)
		if raw == nil {
			return errKey
		}
		v, err := unsealed(key, raw)
		value = append([]byte{}, v...)
		return err
	})
	return value, err
}

// SetUint64 implements raft.StableStore.
func (s *store) SetUint64(key []byte, value uint64) error { return s.Set(key, indexKey(value)) }

// GetUint64 implements raft.StableStore.
func (s *store) GetUint64(key []byte) (uint64, error) {
	v, err := s.Get(key)
	if err == nil && len(v) != 8 {
		err = fmt.Errorf("%s has %d bytes, not 8", key, len(v))
	}
	if err != nil {
		return 0, err
	}
	return binary.BigEndian.Uint64(v), nil
}
