package consensus

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// entries makes the log entries from first to last, with data of drawn sizes.
func entries(r *rand.Rand, first, last uint64) []*raft.Log {
	var all []*raft.Log
	for i := first; i <= last; i++ {
		all = append(all, &raft.Log{Index: i, Term: 1, Type: raft.LogCommand, Data: make([]byte, r.IntN(600))})
	}
	return all
}

// within fails the test if f has not returned after a minute.
func within(t *testing.T, f func() error) error {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-time.After(time.Minute):
		t.Fatal("the store does not come back")
		return nil
	}
}

func TestTheStoreKnowsWhereItsLogEndsWhateverWasDeleted(t *testing.T) {
	file, r := filepath.Join(t.TempDir(), logFile), rand.New(rand.NewPCG(1, 2))
	const n = 400 // entries, in some 40 pages
	for round := range 60 {
		size := 1 + r.Uint64N(n)
		var from, to, first, last uint64
		switch round % 3 {
		case 0: // a suffix, as when a follower drops what a deposed leader wrote
			from, to, first, last = n-size+1, n, 1, n-size
		case 1: // a prefix, as after a snapshot
			from, to, first, last = 1, size, size+1, n
		case 2: // everything, as before a snapshot from elsewhere
			from, to = 1, n
		}
		if first > last {
			first, last = 0, 0
		}
		if err := os.RemoveAll(file); err != nil {
			t.Fatal(err)
		}
		s, err := openStore(file)
		if err != nil {
			t.Fatal(err)
		}
		err = errors.Join(s.StoreLogs(entries(r, 1, n)), within(t, func() error { return s.DeleteRange(from, to) }), s.Close())
		if err != nil {
			t.Fatal(err)
		}
		if gotFirst, gotLast, err := verifyStore(file); gotFirst != first || gotLast != last || err != nil {
			t.Errorf("without the entries from %d to %d the log goes from %d to %d: %v", from, to, gotFirst, gotLast, err)
		}
	}
}

// shortened is a closed store with n entries, from the third on, whose bounds lack the last index as bbolt 1.3.5 left them.
func shortened(t *testing.T, n uint64) (file string) {
	t.Helper()
	file = filepath.Join(t.TempDir(), logFile)
	s, err := openStore(file)
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(s.StoreLogs(entries(rand.New(rand.NewPCG(1, 2)), 3, 2+n)), s.Set(boundsKey, indexKey(3)), s.Close())
	if err != nil {
		t.Fatal(err)
	}
	return file
}

func TestALogWhoseBoundsLackItsEndOpensAndGetsThemAgain(t *testing.T) {
	for _, n := range []uint64{1, 3, 30, 3000} {
		file := shortened(t, n)
		if first, last, err := verifyStore(file); first != 3 || last != 2+n || err != nil {
			t.Fatalf("%d entries from 3 on: it goes from %d to %d: %v", n, first, last, err)
		}
		if err := renew(file); err != nil {
			t.Fatal(err)
		}
		s, err := openStore(file)
		if err != nil {
			t.Fatal(err)
		}
		bounds, err := s.Get(boundsKey)
		if want := append(indexKey(3), indexKey(2+n)...); !bytes.Equal(bounds, want) || err != nil {
			t.Errorf("%d entries from 3 on: the bounds are %x afterwards, not %x: %v", n, bounds, want, err)
		}
		if err := errors.Join(s.Set(boundsKey, indexKey(2)), s.Close()); err != nil {
			t.Fatal(err)
		}
		if _, _, err := verifyStore(file); err == nil {
			t.Errorf("%d entries from 3 on, of which the bounds know one before: it opens", n)
		}
	}
}

func TestALogWhoseBoundsLackItsEndDoesNotOpenIfAPageHasLostEntries(t *testing.T) {
	for _, n := range []uint64{3, 30, 1000} {
		file, found := shortened(t, n), 0
		whole, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for at := range len(whole) - 8 { // a page's kind (a branch, a leaf), its count and its overflow, two bytes, two and four
			kind, count, overflow := whole[at], binary.NativeEndian.Uint16(whole[at+2:]), binary.NativeEndian.Uint32(whole[at+4:])
			if kind < 1 || kind > 2 || whole[at+1] != 0 || count < 2 || count > 1000 || overflow != 0 {
				continue
			}
			for _, less := range []uint16{1, count / 2, count - 1} {
				changed := bytes.Clone(whole)
				binary.NativeEndian.PutUint16(changed[at+2:], less)
				swap(t, file, changed, func() {
					if first, last, err := verifyStore(file); err != nil {
						found++
					} else if first != 3 || last != 2+n {
						t.Errorf("%d entries from 3 on, and %d of the %d at byte %d: it opens with those from %d to %d", n, less, count, at, first, last)
					}
				})
			}
		}
		if found == 0 {
			t.Errorf("%d entries from 3 on: no page was tried", n)
		}
	}
}

func TestACrashInTheFirstStartLeavesNoLogThatLooksDamaged(t *testing.T) {
	path := filepath.Join(t.TempDir(), logFile)
	if err := os.WriteFile(path+".new", []byte("torn"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := writeStore(path, func(*bbolt.Tx) error {
		_, err := os.Stat(path)
		return err
	})
	if !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("the log has its name before it is whole: %v", err)
	}
	s, err := openStore(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if _, _, err := verifyStore(path); err != nil {
		t.Error(err)
	}
}
