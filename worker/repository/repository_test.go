package repository

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/worker/files/mirror"
)

// bed is a plain directory with one large file of random blocks, and a repository.
type bed struct {
	*Repository
	t     *testing.T
	store *flaky
	key   *atrest.Key
	dir   string
	large []byte
	rand  *rand.ChaCha8
	sums  map[string]string // of the directory, by snapshot
}

// flaky is a store that counts the bytes put, and fails writes from some call on.
type flaky struct {
	ObjectDir
	put, writes, failFrom atomic.Int64
}

func (f *flaky) fails() bool { return f.failFrom.Load() > 0 && f.writes.Add(1) >= f.failFrom.Load() }

func (f *flaky) Put(ctx context.Context, name string, data []byte) error {
	if f.fails() {
		return errors.New("the link is down")
	}
	f.put.Add(int64(len(data)))
	return f.ObjectDir.Put(ctx, name, data)
}

func (f *flaky) Delete(ctx context.Context, name string) error {
	if f.fails() {
		return errors.New("the link is down")
	}
	return f.ObjectDir.Delete(ctx, name)
}

func newBed(t *testing.T, blocks int) *bed {
	key, err := atrest.NewKey(keyring.NewSecret())
	b := &bed{t: t, key: key, dir: t.TempDir(), large: make([]byte, blocks*blockSize), rand: rand.NewChaCha8([32]byte{}), sums: map[string]string{}}
	b.must(err)
	b.store = &flaky{ObjectDir: ObjectDir{Top: t.TempDir()}}
	b.Repository = Open(b.store)
	b.rand.Read(b.large)
	b.change(0)
	return b
}

func (b *bed) must(all ...error) {
	b.t.Helper()
	if err := errors.Join(all...); err != nil {
		b.t.Fatal(err)
	}
}

// change rewrites so many scattered blocks.
func (b *bed) change(blocks int) {
	for range blocks {
		b.rand.Read(b.large[int(b.rand.Uint64()%uint64(len(b.large)/blockSize))*blockSize:][:blockSize])
	}
	b.must(os.MkdirAll(b.dir+"/top", 0o750), os.WriteFile(b.dir+"/top/large", b.large, 0o600))
}

func (b *bed) fingerprint(dir string) string {
	d, err := os.Open(dir + "/top")
	b.must(err)
	defer d.Close()
	sum, _, err := mirror.Fingerprint(b.t.Context(), mirror.Volume{Dir: d, Skip: func(string) bool { return false }}, mirror.All)
	b.must(err)
	return sum
}

func (b *bed) save(name string) {
	b.t.Helper()
	b.sums[name] = b.fingerprint(b.dir)
	b.must(b.Save(b.t.Context(), b.key, name, []byte(`"label"`), Dir{Path: b.dir}))
}

func (b *bed) all() []Snapshot {
	b.t.Helper()
	all, err := b.Snapshots(b.t.Context())
	b.must(err)
	return all
}

// restore fails the test if a snapshot restores without an error, but wrongly.
func (b *bed) restore(r *Repository, s Snapshot) error {
	b.t.Helper()
	out, err := os.MkdirTemp(b.dir, "out")
	b.must(err)
	defer os.RemoveAll(out)
	from, err := r.Read(b.t.Context(), b.key, s)
	if err == nil {
		err = Dir{Path: out}.Fill(b.t.Context(), from)
	}
	if err == nil && b.fingerprint(out) != b.sums[s.Name] {
		b.t.Fatalf("%s is restored with other content", s.Name)
	}
	return err
}

func (b *bed) files(pattern string) []string {
	all, err := filepath.Glob(filepath.Join(b.store.Top, "*", pattern, "*"))
	b.must(err)
	return all
}

func (b *bed) stored() (bytes int64) {
	all, err := b.store.List(b.t.Context(), "")
	b.must(err)
	for _, o := range all {
		bytes += o.Size
	}
	return bytes
}

func (b *bed) flip(file string, at int) {
	data, err := os.ReadFile(file)
	b.must(err)
	data[at] ^= 4
	b.must(os.WriteFile(file, data, 0o600))
}

func TestEveryKindOfEntryComesBackThroughAnEncryptedDirectory(t *testing.T) {
	b := newBed(t, 300)
	top := b.dir + "/top/"
	sparse, err := os.Create(top + "sparse")
	b.must(err, os.MkdirAll(top+"a/b", 0o500|0o200), os.WriteFile(top+"a/b/\xff\n secret name", []byte("secret content"), 0o640), os.WriteFile(top+"empty", nil, 0o400),
		os.Link(top+"large", top+"a/again"), os.Symlink("/etc/\xfe", top+"link"), unix.Mkfifo(top+"pipe", 0o604))
	_, err = sparse.WriteAt([]byte("far"), 5<<20+17)
	b.must(err, sparse.Truncate(9<<20+1), sparse.Close())
	if err := unix.Setxattr(top+"a", "user.note", []byte{0, 1}, 0); !errors.Is(err, unix.EOPNOTSUPP) {
		b.must(err)
	}
	b.save("1")
	for _, file := range b.files("*") {
		if data, _ := os.ReadFile(file); bytes.Contains(data, []byte("secret")) || bytes.Contains(data, b.large[:32]) {
			t.Errorf("%s is readable", file)
		}
	}
	encrypted, before := Dir{Path: t.TempDir(), Key: b.key}, b.stored()
	from, err := b.Read(t.Context(), b.key, b.all()[0])
	b.must(err)
	b.must(encrypted.Fill(t.Context(), from), b.Save(t.Context(), b.key, "2", nil, encrypted))
	b.sums["2"] = b.sums["1"]
	b.must(b.restore(b.Repository, b.all()[1]))
	if added := b.stored() - before; added > 2*blockSize || b.all()[1].Size > 3*int64(len(b.large)) {
		t.Errorf("the same content adds %d bytes, and has %d without its holes", added, b.all()[1].Size)
	}
}

func TestADayOfHourlyPointsTakesLessThanHalfAPointMore(t *testing.T) {
	b := newBed(t, 800)
	for hour := range 60 { // long enough for the first pack to be thinned
		b.save(fmt.Sprintf("%03d", hour))
		if all := b.all(); len(all) > 24 {
			b.must(b.Remove(t.Context(), all[0]), b.Prune(t.Context(), Pruning{Key: b.key, Waste: 0.1}))
		}
		if ratio := float64(b.stored()) / float64(len(b.large)); ratio > 1.5 {
			t.Fatalf("after %d hours, random content takes %.2f times its size", hour, ratio)
		}
		b.change(8)
	}
	sum := int64(0)
	for i, s := range b.all() {
		if sum += s.Stored; i%8 == 7 {
			b.must(b.restore(b.Repository, s))
		}
	}
	if sum != b.stored() {
		t.Errorf("the shares add up to %d of %d bytes", sum, b.stored())
	}
}

func TestEveryDrawnDamageIsFoundAndNoneIsRestored(t *testing.T) {
	b := newBed(t, 40)
	b.save("1")
	b.change(5)
	b.save("2")
	files, draw := b.files("*"), rand.New(b.rand)
	for i := range 200 {
		file := files[draw.IntN(len(files))]
		good, err := os.ReadFile(file)
		b.must(err)
		bad, at := bytes.Clone(good), draw.IntN(len(good))
		switch other, _ := os.ReadFile(files[draw.IntN(len(files))]); i % 5 {
		case 0:
			bad[at] ^= 1 << draw.IntN(8)
		case 1:
			clear(bad[at/512*512 : min(len(bad), at/512*512+512)])
		case 2:
			bad = bad[:at]
		case 3:
			bad = other
		}
		if b.must(os.WriteFile(file, bad, 0o600)); i%5 == 4 && strings.Contains(file, packsDir) {
			b.must(os.Remove(file))
		} else if bytes.Equal(good, bad) {
			continue
		}
		b.Repository = Open(b.store)
		found := false
		for _, s := range b.all() {
			checked, restored := b.Check(t.Context(), s, Checking{}), b.restore(b.Repository, s)
			if checked == nil && restored != nil || restored != nil && !errors.Is(restored, ErrDamaged) {
				t.Fatalf("damage %d to %s: the check of %s says %v, its restore %v", i, file, s.Name, checked, restored)
			}
			found = found || errors.Is(checked, ErrDamaged)
		}
		if !found {
			t.Fatalf("damage %d to %s is not found", i, file)
		}
		b.must(os.WriteFile(file, good, 0o600))
	}
}

func TestAChangedHeaderWithAFittingDigestIsRefused(t *testing.T) {
	b := newBed(t, 2)
	b.save("1")
	file := b.files(pointsDir)[0]
	data, err := os.ReadFile(file)
	b.must(err)
	n := headLength(data)
	head := digested(bytes.Replace(data[:n-32], []byte(`:"label"`), []byte(`:"libel"`), 1), 0)
	b.must(os.WriteFile(file, append(head, data[n:]...), 0o600))
	b.Repository = Open(b.store)
	if err := b.restore(b.Repository, b.all()[0]); !errors.Is(err, ErrDamaged) {
		t.Fatal(err)
	}
}

func TestTheNextPointRepairsADamagedPack(t *testing.T) {
	b := newBed(t, 100)
	b.save("1")
	b.flip(b.files(packsDir)[0], 5000)
	_, err := b.Scrub(t.Context(), Scrubbing{From: time.Now(), To: time.Now().Add(time.Hour), Period: time.Hour})
	b.must(err)
	if !b.all()[0].Suspect {
		t.Fatal("a whole period of scrubbing has not found the damage")
	}
	b.save("2")
	b.must(b.Check(t.Context(), b.all()[1], Checking{}), b.restore(b.Repository, b.all()[0]), b.Prune(t.Context(), Pruning{Key: b.key, Waste: 0.1}))
	if s := b.all()[0]; s.Suspect || b.Check(t.Context(), s, Checking{}) != nil || len(b.files(damagedDir)) > 0 {
		t.Errorf("it is still damaged: %v", b.files("*"))
	}
}

func TestNothingIsPrunedBesideAnUnreadableSnapshot(t *testing.T) {
	b := newBed(t, 10)
	b.save("1")
	b.flip(b.files(pointsDir)[0], 30)
	b.Repository = Open(b.store)
	before := b.stored()
	b.must(b.Prune(t.Context(), Pruning{Key: b.key, Now: true}))
	if all := b.all(); b.stored() != before || len(all) != 1 || all[0].Err == nil {
		t.Errorf("%d of %d bytes are left, of %+v", b.stored(), before, all)
	}
}

func TestAPruneThatIsInterruptedAnywhereLosesNothing(t *testing.T) {
	for at := int64(1); ; at++ {
		b := newBed(t, 64)
		for _, name := range []string{"1", "2", "3"} {
			b.save(name)
			b.change(40)
		}
		b.must(b.Remove(t.Context(), b.all()[0]), b.Remove(t.Context(), b.all()[0]))
		early, err := b.Read(t.Context(), b.key, b.all()[0])
		b.must(err)
		b.store.failFrom.Store(at)
		failed := b.Prune(t.Context(), Pruning{Key: b.key, Now: true})
		b.store.failFrom.Store(0)
		b.must(b.restore(b.Repository, b.all()[0]), b.Prune(t.Context(), Pruning{Key: b.key, Now: true}), early.Walk(t.Context(), Query{Content: true}, discard{}))
		if b.stored() > int64(len(b.large))+2*blockSize {
			t.Errorf("%d bytes are left after a failure at write %d", b.stored(), at)
		}
		if failed == nil {
			return
		}
	}
}

func TestACopyGoesOnAfterAnOutageAndThenSendsOnlyChanges(t *testing.T) {
	b := newBed(t, packBytes/blockSize+200)
	b.save("1")
	far := &flaky{ObjectDir: ObjectDir{Top: t.TempDir()}}
	copyOf := func(s Snapshot) (int64, error) {
		far.put.Store(0)
		err := Open(far).Copy(t.Context(), b.key, b.Repository, s, nil)
		return far.put.Load(), err
	}
	far.failFrom.Store(2)
	first, err := copyOf(b.all()[0])
	if all, _ := Open(far).Snapshots(t.Context()); err == nil || len(all) > 0 {
		t.Fatalf("half a copy says %v, and lists %v", err, all)
	}
	far.failFrom.Store(0)
	rest, err := copyOf(b.all()[0])
	if b.must(err); first+rest > b.stored()+blockSize {
		t.Errorf("%d and %d bytes were sent for %d", first, rest, b.stored())
	}
	b.change(10)
	b.Repository = Open(ObjectDir{Top: t.TempDir()}) // another host, with packs of its own
	b.save("2")
	sent, err := copyOf(b.all()[0])
	if b.must(err); sent > 12*blockSize {
		t.Errorf("%d bytes were sent for 10 blocks", sent)
	}
	all, err := Open(far).Snapshots(t.Context())
	b.must(err, b.restore(Open(far), all[1]))
}

func TestOneHostWritesAtATimeAndADeadOnesLockExpires(t *testing.T) {
	b := newBed(t, 1)
	_, unlock, err := b.Lock(t.Context(), "beta")
	b.must(err)
	defer unlock()
	if _, _, err := b.Lock(t.Context(), "gamma"); !errors.Is(err, ErrLocked) {
		t.Fatalf("a second writer gets %v", err)
	}
	old := time.Now().Add(-2 * StaleAfter)
	b.must(os.Chtimes(b.store.Top+"/locks/beta", old, old))
	_, second, err := b.Lock(t.Context(), "gamma")
	b.must(err)
	second()
	if _, err := os.Stat(b.store.Top + "/locks/gamma"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the lock stays: %v", err)
	}
}

func TestVerifyMarksAllDamageAndTheSameSnapshotRepairsIt(t *testing.T) {
	for what, spoil := range map[string]func(b *bed){
		"a block": func(b *bed) { b.flip(b.files(packsDir)[0], 5000) },
		"a list":  func(b *bed) { b.flip(b.files(pointsDir)[0], int(b.all()[0].size)-40) },
		"a pack":  func(b *bed) { b.must(os.Remove(b.files(packsDir)[0])) },
	} {
		b := newBed(t, 10)
		suspect := func() bool {
			var left int64
			b.must(b.Verify(t.Context(), b.key, func(done, total int64) { left = total - done }))
			return b.all()[0].Suspect || left != 0
		}
		if b.save("1"); suspect() {
			t.Fatal("an intact snapshot is suspect")
		}
		if spoil(b); !suspect() {
			t.Errorf("damage to %s is not found", what)
		}
		b.save("1")
		b.must(b.Prune(t.Context(), Pruning{Key: b.key}), b.restore(b.Repository, b.all()[0]))
		if len(b.files(damagedDir)) > 0 || suspect() {
			t.Errorf("damage to %s stays: %v", what, b.files("*"))
		}
	}
}

// forgetful is a store that lists snapshots, and then does not find them.
type forgetful struct{ ObjectStore }

func (f forgetful) Get(context.Context, string, int64, int64) ([]byte, error) {
	return nil, fs.ErrNotExist
}

func TestNothingIsPrunedOfASnapshotThatIsListedAndNotFound(t *testing.T) {
	b := newBed(t, 2)
	b.save("1")
	b.must(Open(forgetful{b.store}).Prune(t.Context(), Pruning{}), b.restore(b.Repository, b.all()[0]))
}

// scribble changes a few bytes in so many scattered places.
func (b *bed) scribble(places int) {
	for range places {
		b.rand.Read(b.large[b.rand.Uint64()%uint64(len(b.large)-40):][:40])
	}
	b.change(0)
}

func TestSmallChangesCostLittleAndSurvivePruningAndCopying(t *testing.T) {
	b := newBed(t, windowBlocks+100) // more than a reader gathers, with more patches than a record has
	b.large = b.large[:len(b.large)-5]
	b.change(0)
	b.save("1")
	whole := b.stored()
	b.scribble(3 * windowBlocks)
	b.save("2")
	if added := b.stored() - whole; added > whole/15 {
		t.Errorf("a change of %d bytes takes %d", 3*windowBlocks*40, added)
	}
	b.scribble(100)
	b.change(100)
	b.save("3")
	all, far := b.all(), Open(ObjectDir{Top: t.TempDir()})
	b.must(b.Remove(t.Context(), all[0]), b.Remove(t.Context(), all[1]), b.Prune(t.Context(), Pruning{Key: b.key, Now: true}), far.Copy(t.Context(), b.key, b.Repository, all[2], nil))
	all, err := far.Snapshots(t.Context())
	b.must(err, b.restore(far, all[0]))
}

func TestASaveThatMeetsADamagedBaseDoesNotRelyOnItsPack(t *testing.T) {
	b := newBed(t, 100)
	b.save("1")
	b.flip(b.files(packsDir)[0], 5000)
	b.scribble(30)
	b.save("2")
	b.must(b.Check(t.Context(), b.all()[1], Checking{}), b.restore(b.Repository, b.all()[1]))
}
