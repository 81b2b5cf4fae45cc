package witness

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"drover/internal/durable"
)

// Ledger is a directory in which a tree writes a record of each beat before it beats: whoever hears the beat knows that the record is on the disk. The
// records go round in files that are overwritten in place, as a database's log does.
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

// Write returns when the nth record is on the disk.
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

// Holds returns nil if all records up to the nth are there, but for those in whose place there is a later one.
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
