package witness

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"drover/internal/durable"
)

// Ledger is a directory in which a tree syncs a record before each beat, so a received beat proves that its record is
// on disk. The files form a ring that is overwritten in place, like a database's log.
type Ledger string

const (
	ledgerFiles = 32
	perFile     = 16 // records
	recordSize  = 32
)

// record is the nth record as it is written.
func record(n uint64) string { return fmt.Sprintf("record %*d\n", recordSize-len("record \n"), n) }

func (l Ledger) file(n uint64) string {
	return filepath.Join(string(l), fmt.Sprintf("%02d", n/perFile%ledgerFiles))
}

// Write writes and syncs record n.
func (l Ledger) Write(n uint64) error {
	_, err := os.Lstat(l.file(n))
	fresh := errors.Is(err, fs.ErrNotExist)
	f, err := os.OpenFile(l.file(n), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte(record(n)), int64(n%perFile)*recordSize)
	err = errors.Join(err, f.Sync(), f.Close())
	if err != nil || !fresh {
		return err
	}
	return durable.Sync(string(l))
}

// Holds checks that all records up to n are present, except those overwritten by later ones.
func (l Ledger) Holds(n uint64) error {
	const all = ledgerFiles * perFile
	for want := max(n, all) - all + 1; want <= n; want++ {
		text, err := os.ReadFile(l.file(want))
		if err != nil {
			return fmt.Errorf("record %d was synced: %w", want, err)
		}
		at := int(want%perFile) * recordSize
		is := string(text[min(at, len(text)):min(at+recordSize, len(text))])
		var has uint64
		if _, err := fmt.Sscanf(is, "record %d\n", &has); err != nil || is != record(has) || has < want || has%all != want%all {
			return fmt.Errorf("record %d was synced, and %s has %q in its place", want, l.file(want), is)
		}
	}
	return nil
}
