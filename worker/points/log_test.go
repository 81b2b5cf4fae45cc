package points

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drover/internal/crypto/atrest"
)

// A host that loses its power has the newest point all the same, if its changes have come.
func TestTheNewestPointIsOnTheDisk(t *testing.T) {
	for folded, copied := range map[string]time.Duration{"not": -1, "by a copy": 0, "by changes": time.Hour} {
		b := newBed(t, "beta")
		b.protect(100*time.Millisecond, nil, "beta")
		for range 4 {
			b.next()
		}
		s := b.quiet("beta")
		if k := s.of("db"); copied >= 0 {
			k.copying.Lock()
			k.follower.copyTime = copied
			if err := k.follower.fold(k.key); err != nil {
				t.Error(err)
			}
			k.copying.Unlock()
			if said := b.readDir(k.copy().dir); said != fmt.Sprint("point ", b.taken) {
				t.Errorf("folded %s: after %d points the second copy is %q", folded, b.taken, said)
			}
		}
		dir := filepath.Join(t.TempDir(), "after")
		if out, err := exec.Command("cp", "--archive", s.dir, dir).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		b.open("beta", dir, s.log)
		all := b.store("beta").Points("db")
		if len(all) != 1 || b.read(all[0]) != fmt.Sprint("point ", b.taken) {
			t.Errorf("folded %s: of %d points it has %+v", folded, b.taken, all)
		}
	}
}

// Format 2 is format 3 without S2.
func TestChangesOfFormat2AreRead(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.next()
	s := b.quiet("beta")
	k := s.of("db")
	for _, c := range k.log {
		f, err := os.OpenFile(c.Dir, os.O_RDWR, 0)
		if err != nil {
			t.Fatal(err)
		}
		file := atrest.Open(f, k.key)
		c.Signature = nil
		plain := unpack(t, io.NewSectionReader(file, 0, c.Size))
		c.Size, err = writeLog(file, bytes.NewReader(pack(t, plain, &sending{}, false)))
		if err = errors.Join(err, f.Close(), writeJSON(c.Dir+logState, changesState{2, c})); err != nil {
			t.Fatal(err)
		}
	}
	unseal(t, k.sides[k.base].dir)
	dir := t.TempDir()
	if said, err := exec.CommandContext(t.Context(), "cp", "-a", s.dir+"/.", dir).CombinedOutput(); err != nil { // it keeps holes
		t.Fatalf("%v: %s", err, said)
	}
	b.open("beta", dir, s.log)
	if all := b.store("beta").Points("db"); len(k.log) == 0 || b.read(all[0]) != fmt.Sprint("point ", b.taken) {
		t.Errorf("of %d points it has %+v", b.taken, all)
	}
}

// unseal makes a point one that release 0.2.0 has stored.
func unseal(t *testing.T, dir string) {
	t.Helper()
	s, err := readState(dir)
	s.Sealed, s.Number, s.KeyID = false, 0, ""
	err = errors.Join(err, os.Remove(filepath.Join(dir, sealFile)), breakPoint(dir), unmark(dir), writeJSON(filepath.Join(dir, stateFile), s))
	if err != nil {
		t.Fatal(err)
	}
}

// Changes that are damaged are listed as such, with those after them.
func TestDamagedChangesAreNotUsed(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(100*time.Millisecond, nil, "beta")
	for range 3 {
		b.next()
	}
	s := b.quiet("beta")
	k := s.of("db")
	last := k.log[len(k.log)-1]
	k.sides[1-k.base].point = nil // it is made anew
	if err := os.WriteFile(last.Dir, make([]byte, 1<<16), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.Use(s.Points("db")[0].Dir, b.key); err == nil {
		t.Error("damaged changes were used")
	}
	if all := s.Points("db"); len(all) != 2 || all[0].Damage == "" || !all[1].Time.Equal(last.Base) || b.read(all[1]) != fmt.Sprint("point ", b.taken-1) {
		t.Errorf("after %d points there are %+v", b.taken, all)
	}
}

func TestAnEarlierDescriptionInPlaceOfTheNewestIsDamage(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(100*time.Millisecond, nil, "beta")
	for range 3 {
		b.next()
	}
	s, dir := b.quiet("beta"), t.TempDir()
	log := s.of("db").log
	before, last := log[len(log)-2], log[len(log)-1]
	sh(t, dir, fmt.Sprintf("cp -a %s/. .; cp %s db/%s", s.dir, before.Dir+logState, filepath.Base(last.Dir)+logState))
	b.open("beta", dir, s.log)
	if all := b.store("beta").Points("db"); len(all) != 2 || all[0].Damage == "" || !all[0].Time.Equal(last.Time) || !all[1].Time.Equal(before.Time) {
		t.Errorf("there are %+v", all)
	}
}

// Changes to a point that was given up while they came would make a copy of two times.
func TestChangesToAPointThatWasGivenUpAreNotKept(t *testing.T) {
	b := newBed(t, "beta")
	b.key = nil
	b.protect(100*time.Millisecond, nil, "beta")
	for range 3 {
		b.next()
	}
	s := b.quiet("beta")
	k := s.of("db")
	before := k.log[len(k.log)-1].Point
	k.truncateLog(len(k.log)-1, "damaged")
	var sent bytes.Buffer
	out := &frames{rw: &sent, sum: sha256.New()}
	_, err := out.Write([]byte("changes"))
	sent.Write(make([]byte, 4))
	if err = errors.Join(err, say(&sent, last{Time: time.Now(), SHA256: out.digest()})); err != nil {
		t.Fatal(err)
	}
	in := &frames{rw: told{in: bytes.NewReader(sent.Bytes())}, sum: sha256.New()}
	o := offer{Workload: "db", Epoch: before.Epoch, Source: "alpha", Base: before.Time}
	if p, err := k.appendChanges(o, nil, in); err == nil || !strings.Contains(err.Error(), "the point before") {
		t.Errorf("%+v was kept: %v", p, err)
	}
	if files, _ := filepath.Glob(filepath.Join(k.dir, logPrefix+"*")); len(files) != 2*len(k.log)+2 { // with those that were given up
		t.Errorf("of %d changes there are %v", len(k.log), files)
	}
}

func TestARestoreDoesNotWaitForWhatIsCopied(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	s := b.quiet("beta")
	k := s.of("db")
	k.copying.Lock()
	defer k.copying.Unlock()
	dir, release, err := s.Use(s.Points("db")[0].Dir, b.key)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if said := b.readDir(dir); said != fmt.Sprint("point ", b.taken) {
		t.Errorf("after %d points it is %q", b.taken, said)
	}
}

func TestALogThatCannotBeFollowedEndsWithAWholePoint(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.next()
	s := b.store("beta")
	b.between(func() { // the copier has read these changes, and never sees the false size
		s.mu.Lock()
		defer s.mu.Unlock()
		k := s.all["db"]
		k.log[len(k.log)-1].Size = maxLogs * leastLog
	})
	b.next()
	if b.quiet("beta"); b.begun != 2 || b.read(s.Points("db")[0]) != fmt.Sprint("point ", b.taken) {
		t.Errorf("begun %d times, there are %+v", b.begun, s.Points("db"))
	}
}
