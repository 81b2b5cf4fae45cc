package consensus

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"os"
	"path/filepath"
	"runtime/debug"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"drover/internal/errs"
)

// logFile is the store's name in the record's directory.
const logFile = "raft.db"

// begunMark returns the path of a marker file beside the record's directory, created when a record is begun there. If
// the marker exists and the directory is empty, the record was lost.
func begunMark(dir string) string { return filepath.Clean(dir) + ".begun" }

// verify reads every entry and snapshot that a node would start from, and refuses torn, changed or missing data. A node
// that had lost acknowledged entries could overturn a verdict with its vote.
func verify(dir string, snapshots *snapshots) error {
	file := filepath.Join(dir, logFile)
	if _, err := os.Stat(file); errors.Is(err, os.ErrNotExist) {
		if _, err := os.Stat(begunMark(dir)); err == nil {
			return damaged(dir, file, errors.New("it is gone, and this coordinator has had a record before: started without it, it would have forgotten what it voted for"))
		}
		return nil
	}
	first, last, err := verifyStore(file)
	if err != nil {
		return damaged(dir, file, err)
	}
	newest, name, err := snapshots.verify()
	if err != nil {
		return damaged(dir, filepath.Join(dir, "snapshots", name), err)
	}
	if first > newest+1 {
		return damaged(dir, filepath.Join(dir, "snapshots"), fmt.Errorf("the log holds the entries from %d to %d, and no snapshot those up to %d", first, last, first-1))
	}
	return nil
}

// damaged returns an error that names the unreadable file and explains how the node gets its record back.
func damaged(dir, file string, err error) error {
	return errs.New(errs.Failed, "the record is damaged and was not loaded: %s: %w", file, err).
		WithNext("take this coordinator out (drover rm coordinator/NAME, by way of another one), remove %s with all that lies beside it, and join again with a new token: the others have the record", dir)
}

// verifyStore verifies the file's checksums and the log's bounds. It returns the bounds, or 0 and 0 for an empty log.
func verifyStore(file string) (first, last uint64, err error) {
	if err := verifyPages(file); err != nil {
		return 0, 0, err
	}
	db, err := openFile(file)
	if err != nil {
		return 0, 0, err
	}
	err = guarded(func() error {
		return db.View(func(tx *bbolt.Tx) (err error) {
			first, last, err = verifyBuckets(tx)
			return err
		})
	})
	return first, last, errors.Join(err, db.Close())
}

// guarded runs f on a file that may be damaged, and turns a panic or a fault into an error. The links between pages
// have no checksum, so bbolt may panic or read past the end of the file.
func guarded(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", errPages, r)
		}
	}()
	return f()
}

var errPages = errors.New("its page structure is inconsistent")

// openFile opens a bbolt file to read it. It may be damaged.
func openFile(path string) (db *bbolt.DB, err error) {
	err = guarded(func() (err error) { db, err = bbolt.Open(path, 0o600, &bbolt.Options{ReadOnly: true}); return err })
	return db, err
}

// renew copies the verified data into a new file that replaces the old one. This discards the old list of free pages,
// which has no checksum, and whose damage only a write would reveal.
func renew(path string) error {
	old, err := openFile(path)
	if err != nil {
		return err
	}
	return errors.Join(old.View(func(from *bbolt.Tx) error {
		return writeStore(path, func(to *bbolt.Tx) error {
			for _, name := range [][]byte{logBucket, stableBucket} {
				if err := from.Bucket(name).ForEach(to.Bucket(name).Put); err != nil {
					return err
				}
			}
			return writeBounds(to) // the old ones may be short (verifyBounds)
		})
	}), old.Close())
}

func verifyBuckets(tx *bbolt.Tx) (first, last uint64, err error) {
	log, stable := tx.Bucket(logBucket), tx.Bucket(stableBucket)
	if log == nil || stable == nil {
		return 0, 0, errors.New("it has no log: another version of drover has written it, or another program")
	}
	err = stable.ForEach(func(k, raw []byte) error {
		if _, err := unsealed(k, raw); err != nil {
			return fmt.Errorf("its %q: %w", k, err)
		}
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	err = log.ForEach(func(k, raw []byte) error {
		if len(k) != 8 {
			return fmt.Errorf("an entry has a key of %d bytes", len(k))
		}
		index := binary.BigEndian.Uint64(k)
		if last != 0 && index != last+1 {
			return fmt.Errorf("entry %d follows entry %d", index, last)
		}
		if last = index; first == 0 {
			first = index
		}
		body, err := unsealed(k, raw)
		if err == nil {
			err = decodeEntry(index, body, new(raft.Log))
		}
		if err != nil {
			return fmt.Errorf("entry %d: %w", index, err)
		}
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	return first, last, verifyBounds(log, stable.Get(boundsKey), first, last)
}

// verifyBounds compares the log's first and last index with the bounds that were written down. Bounds may lack the last index: bbolt 1.3.5
// did not find it after the end of a log was deleted. Then the pages themselves must show that no entry is missing.
func verifyBounds(log *bbolt.Bucket, raw []byte, first, last uint64) error {
	var from, to uint64
	if raw != nil {
		v, err := unsealed(boundsKey, raw)
		switch {
		case err == nil && len(v) == 16:
			from, to = binary.BigEndian.Uint64(v), binary.BigEndian.Uint64(v[8:])
		case err == nil && len(v) == 8:
			from, to = binary.BigEndian.Uint64(v), last
			if err := verifyCounts(log); err != nil {
				return err
			}
		default:
			return fmt.Errorf("the bounds of its log: %w", errDamaged)
		}
	}
	if from != first || to != last {
		return fmt.Errorf("it holds the entries from %d to %d, and should hold those from %d to %d", first, last, from, to)
	}
	return nil
}

// verifyCounts finds pages that list fewer entries than were written to them. The entries' content begins right after the list, so that its
// place tells how long the list was: Stats derives from it how many bytes are in use, and these must be as many as the listed entries need.
func verifyCounts(log *bbolt.Bucket) error {
	const pageHead, listed = 16, 16 + 8 // bytes of a page's head, and of an entry's place in the list with its key
	s := log.Stats()
	pages := s.BranchPageN + s.LeafPageN + s.InlineBucketN
	need := pages*pageHead + (pages-1)*listed // each page but the first is listed in another one
	err := log.ForEach(func(_, v []byte) error { need += listed + len(v); return nil })
	if used := s.BranchInuse + s.LeafInuse + s.InlineBucketInuse; err == nil && used != need {
		err = fmt.Errorf("its log has %d bytes in %d of its pages, and lists entries of %d", used, pages, need)
	}
	return err
}

// A bbolt file begins with two meta pages, which are written alternately. Each has a 16-byte page header followed by
// these fields, in native byte order.
const (
	metaAt       = 16
	metaPageSize = metaAt + 8
	metaHigh     = metaAt + 40 // the first page that has never been used
	metaSum      = metaAt + 56 // FNV-1a over what is before it
	metaEnd      = metaSum + 8
)

// verifyPages checks the meta pages and the file's size before the file is mapped. If a meta page is damaged, bbolt
// falls back to the other one and may lose the last transaction. It also reads past the end of a truncated file.
func verifyPages(file string) error {
	f, err := os.Open(file)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	size := int64(os.Getpagesize())
	for page := range int64(2) {
		b := make([]byte, metaEnd)
		if _, err := f.ReadAt(b, page*size); err != nil {
			return fmt.Errorf("it was cut off after %d bytes", info.Size())
		}
		h := fnv.New64a()
		h.Write(b[metaAt:metaSum])
		switch high := binary.NativeEndian.Uint64(b[metaHigh:]); {
		case h.Sum64() != binary.NativeEndian.Uint64(b[metaSum:]):
			return fmt.Errorf("its page %d: %w", page, errDamaged)
		case int64(binary.NativeEndian.Uint32(b[metaPageSize:])) != size:
			return fmt.Errorf("its pages have %d bytes, this machine's %d", binary.NativeEndian.Uint32(b[metaPageSize:]), size)
		case high > uint64(info.Size()/size):
			return fmt.Errorf("it was cut off: it has %d bytes of at least %d", info.Size(), high*uint64(size))
		}
	}
	return nil
}
