package points

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

// shows lists the files below a directory that have a text in them as it is.
func shows(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return errs.Except(err, fs.ErrNotExist) // the next point is arriving, and its files are renamed
		}
		f, err := os.Open(path)
		if err != nil {
			return errs.Except(err, fs.ErrNotExist)
		}
		defer f.Close()
		for end := int64(0); ; { // holes may be large
			start, err := f.Seek(end, unix.SEEK_DATA)
			if errors.Is(err, unix.ENXIO) {
				return nil
			}
			if end, err = f.Seek(start, unix.SEEK_HOLE); err != nil {
				return err
			}
			raw := make([]byte, end-start)
			if _, err := f.ReadAt(raw, start); err != nil {
				return err
			}
			if bytes.Contains(raw, []byte(text)) {
				found = append(found, path)
			}
		}
	})
	if err != nil {
		t.Error(err)
	}
	return found
}

// content reads a file of a point.
func content(path string, key *atrest.Key) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	in := atrest.Open(f, key)
	size, err := in.Size()
	b := make([]byte, size)
	if err == nil {
		_, err = in.ReadAt(b, 0)
	}
	return b, err
}

func TestTheDiskOfAPointHostSaysNothingOfTheTree(t *testing.T) {
	for _, plain := range []bool{false, true} {
		b := newBed(t, "beta")
		if plain {
			b.key = nil
		}
		s := b.store("beta")
		var logs, marked atomic.Int32
		s.write = func(dir string, p workerapi.Point) error { // the point is whole, and the log of its changes is still there
			if has, _ := filepath.Glob(filepath.Join(s.dir, "db", logPrefix+"*"+logState)); len(has) > 0 {
				logs.Add(1)
			}
			for _, path := range shows(t, filepath.Join(s.dir, "db"), "point ") {
				if marked.Add(1); !plain {
					t.Errorf("%s has the tree's words", path)
				}
			}
			text, err := json.Marshal(state{formatOf(dir), p})
			return errors.Join(err, os.WriteFile(filepath.Join(dir, stateFile), text, 0o600)) // writePoint waits for all of this machine's disk
		}
		b.protect(100*time.Millisecond, retention.Rule{{Count: 2, For: time.Second}}, "beta")
		b.until("three points", func() bool { return len(s.Points("db")) == 3 })
		if logs.Load() == 0 || plain && marked.Load() == 0 {
			t.Errorf("plain %t: %d logs were looked at, %d files had the words", plain, logs.Load(), marked.Load())
		}
	}
}

func TestAPlainPointIsFollowedByAnEncryptedOne(t *testing.T) {
	b := newBed(t, "beta")
	key := b.key
	for i, now := range []keyring.Secret{nil, key, nil} { // the owner may be of an earlier release again
		b.key = now
		b.protect(100*time.Millisecond, nil, "beta")
		b.next()
		b.next()
		b.between(func() {
			if b.begun != i+1 {
				t.Errorf("the points were begun anew %d times", b.begun)
			}
			p := b.store("beta").Points("db")[0]
			if b.read(p); (keyOf(filepath.Join(filepath.Dir(p.Dir), "a")) == "") != (now == nil) {
				t.Errorf("order %d: the point's key is %q", i, keyOf(p.Dir))
			}
		})
	}
}

func TestAnEncryptedPointOpensOnlyByItsKey(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.unprotect()
	b.settle("beta")
	dir := b.store("beta").Points("db")[0].Dir
	for says, secret := range map[string]keyring.Secret{"no key came": nil, "by another key": keyring.NewSecret()} {
		if _, err := KeyFor(dir, secret); errs.KindOf(err) != errs.Refused || !strings.Contains(err.Error(), says) || errs.NextOf(err) == "" {
			t.Errorf("it says %v", err)
		}
	}
	again, err := OpenStore(b.store("beta").dir, b.store("beta").log)
	if err != nil {
		t.Fatal(err)
	}
	defer again.Close()
	if all := again.Points("db"); len(all) != 1 {
		t.Errorf("after a restart there are %v", all)
	}
	if state, err := os.ReadFile(filepath.Join(dir, stateFile)); err != nil || !bytes.Contains(state, []byte(`"format":2`)) {
		t.Errorf("an earlier release would take it for plain: %s, %v", state, err)
	}
}
