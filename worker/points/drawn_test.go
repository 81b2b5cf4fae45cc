package points

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/keyring"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
)

var (
	damages    = flag.Int("damages", 48, "how many damages to draw")
	damageSeed = flag.Uint64("damage-seed", 1, "from which they are drawn")
)

func sh(t testing.TB, dir, script string) {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// richBed returns a bed in memory, whose tree has files of every kind.
func richBed(t *testing.T, hosts ...string) *bed {
	t.Setenv("TMPDIR", "/dev/shm") // a flush of all of a disk takes long
	b := newBed(t, hosts...)
	sh(t, b.volume, `mkdir -p d/e; head -c 700000 /dev/urandom >d/large; head -c 9000 /dev/urandom >one; head -c 9000 /dev/urandom >two
		: >empty; ln one hard; ln -s one link; mkfifo fifo; chown 7:8 two; chmod 4750 two
		truncate -s 40M sparse; head -c 5000 /dev/urandom | dd of=sparse bs=1M seek=20 conv=notrunc status=none`)
	return b
}

// restored reads the point in a directory as a restore does, and returns a digest of all that it got.
func restored(t *testing.T, dir string, secret keyring.Secret) (string, error) {
	ctx, out := context.Background(), t.TempDir()
	defer os.RemoveAll(out)
	key, err := KeyFor(dir, secret)
	if err == nil {
		err = CheckLayout(ctx, dir, key)
	}
	if err != nil {
		return "", err
	}
	var sums []string
	for _, part := range []string{CopyPath(0), memoryDir, "."} {
		from, err := os.Open(filepath.Join(dir, part))
		if err != nil {
			return "", err
		}
		defer from.Close()
		to, _ := os.MkdirTemp(out, "")
		into, _ := os.Open(to)
		defer into.Close()
		skip := func(name string) bool {
			return part == memoryDir && name == "seal" || part == "." && (name == Files || Apart(name))
		}
		plain := mirror.Volume{Dir: into, Skip: func(string) bool { return false }}
		if err := mirror.Unpack(ctx, mirror.Volume{Dir: from, Key: key, Skip: skip}, plain); err != nil {
			return "", err
		}
		if part != CopyPath(0) { // only the tree's files have times of their own
			filepath.WalkDir(to, func(path string, _ fs.DirEntry, _ error) error {
				return os.Chtimes(path, time.Unix(1, 0), time.Unix(1, 0))
			})
		}
		os.Chtimes(to, time.Unix(1, 0), time.Unix(1, 0)) // the model does not send that
		sum, _, err := mirror.Fingerprint(ctx, plain, mirror.All)
		if err != nil {
			return "", err
		}
		sums = append(sums, sum)
	}
	return strings.Join(sums, " "), nil
}

// restore restores the newest point of a store.
func restore(t *testing.T, s *Store, secret keyring.Secret) (sum string, err error) {
	release, err := s.With(s.Points("db")[0].Dir, secret, func(at string) (err error) {
		sum, err = restored(t, at, secret)
		return err
	})
	if err == nil {
		release()
	}
	return sum, err
}

// harm damages one thing below dir, and says what. It returns "" if its draw does not fit. earlier has the same paths
// from an earlier point. No time of a file betrays it, as with a fault of the disk.
func harm(r *rand.Rand, dir, earlier string, within func(path string) bool) (did string, err error) {
	var all []string
	times := map[string]unix.Timespec{}
	filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		var st unix.Stat_t
		unix.Lstat(path, &st)
		if times[path] = st.Mtim; path != dir && within(path[len(dir)+1:]) {
			all = append(all, path)
		}
		return nil
	})
	defer func() {
		for path, at := range times {
			unix.UtimesNanoAt(unix.AT_FDCWD, path, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
		}
	}()
	path, other, kind := all[r.IntN(len(all))], all[r.IntN(len(all))], r.IntN(9)
	name := path[len(dir)+1:]
	info, _ := os.Lstat(path)
	others, _ := os.Lstat(other)
	switch {
	case kind == 0:
		return name + " is missing", os.RemoveAll(path)
	case kind == 1 && strings.HasPrefix(name, Files+"/"):
		return name + " has another owner", os.Lchown(path, 99, 99)
	case !info.Mode().IsRegular() || info.Size() == 0 || kind == 1:
		return "", nil
	case kind == 2 && isState(name) && isState(filepath.Base(other)): // they are the same
		return "", nil
	case kind == 2 && others.Mode().IsRegular() && !os.SameFile(info, others):
		return name + " is swapped with " + filepath.Base(other), unix.Renameat2(unix.AT_FDCWD, path, unix.AT_FDCWD, other, unix.RENAME_EXCHANGE)
	case kind == 3:
		size := []int64{r.Int64N(info.Size()), r.Int64N(info.Size()) &^ 4095, info.Size() - 1}[r.IntN(3)]
		return fmt.Sprintf("%s is cut to %d bytes", name, size), os.Truncate(path, size)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", err
	}
	defer f.Close()
	blocks := blocksIn(f)
	places := slices.Sorted(func(yield func(int64) bool) {
		for at := range blocks {
			yield(at)
		}
	})
	at := places[r.IntN(len(places))]
	if r.IntN(3) == 0 { // a table
		at = at / (129 * 4096) * 129 * 4096
	}
	block := blocks[at]
	switch kind {
	case 4, 5:
		i := r.IntN(len(block))
		_, err = f.WriteAt([]byte{block[i] ^ 1<<r.IntN(8)}, at+int64(i))
		return fmt.Sprintf("a bit of %s is flipped at %d", name, at+int64(i)), err
	case 6:
		size := min([]int{512, 4096}[r.IntN(2)], len(block))
		from := r.IntN(len(block)/size) * size
		if bytes.Equal(block[from:from+size], make([]byte, size)) {
			return "", nil
		}
		_, err = f.WriteAt(make([]byte, size), at+int64(from))
		return fmt.Sprintf("%d bytes of %s are zeros at %d", size, name, at+int64(from)), err
	case 7, 8: // each block is valid where it is
		from, what := filepath.Join(earlier, name), "an earlier point"
		if kind == 8 {
			from, what = other, filepath.Base(other)
		}
		if info, err := os.Lstat(from); err != nil || !info.Mode().IsRegular() {
			return "", nil // another is drawn
		}
		g, err := os.Open(from)
		if err != nil {
			return "", err
		}
		defer g.Close()
		for at, b := range blocksIn(g) {
			if blocks[at] != nil && !bytes.Equal(b, blocks[at]) {
				did = name + " has the blocks of " + what
				f.WriteAt(b, at)
			}
		}
	}
	return did, nil
}

// blocksIn returns the blocks of a file that are not zeros, by their places.
func blocksIn(f *os.File) map[int64][]byte {
	all := map[int64][]byte{}
	for at := int64(0); ; at += 4096 {
		var err error
		if at, err = f.Seek(at, unix.SEEK_DATA); err != nil {
			return all
		}
		b := make([]byte, 4096)
		if n, _ := f.ReadAt(b, at); !bytes.Equal(b[:n], make([]byte, n)) {
			all[at] = b[:n]
		}
	}
}

// TestEveryDrawnDamageIsFoundAndNoneIsRestored damages a stored point, in a store that runs or that a power cut has left.
// A verification must report it. A restore that has no verification before it must fail, or give exactly the point.
func TestEveryDrawnDamageIsFoundAndNoneIsRestored(t *testing.T) {
	b, earlier, stored := richBed(t, "beta"), t.TempDir(), t.TempDir()
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	k := b.store("beta").of("db")
	b.between(func() {
		sh(t, k.sides[k.base].dir, "cp -a . "+earlier)
		sh(t, b.volume, `echo later | dd of=d/large bs=4096 seek=140 conv=notrunc status=none; echo later | dd of=two conv=notrunc status=none`)
	})
	b.next()
	b.between(func() { k.copying.Lock(); k.follower.fold(k.key); k.copying.Unlock() }) // the base is no longer the first point
	b.between(func() { sh(t, b.volume, `mv hard d/moved; echo more >>sparse`) })
	b.next()
	b.next()
	b.unprotect()
	b.idle("beta")
	want, err := restore(t, b.store("beta"), b.key)
	if err != nil {
		t.Fatal(err)
	}
	b.idle("beta")
	sh(t, k.dir, "cp -a . "+stored)
	base, second := filepath.Base(k.sides[k.base].dir), filepath.Base(k.copy().dir)
	anything := func(string) bool { return true }
	content := func(path string) bool { return !isState(path) }
	log := func(path string) bool { return strings.HasPrefix(path, logPrefix) }
	cases := []struct {
		name     string
		running  bool
		dirs     []string
		within   func(string) bool
		repaired bool // the newest point must be usable afterwards
	}{
		{"the base", true, []string{base}, anything, true},
		{"the second copy", true, []string{second}, content, true},
		{"the log", true, []string{"."}, log, true},
		{"both copies", true, []string{base, second}, content, false},
		{"the base after a power cut", false, []string{base}, anything, false},
		{"the log after a power cut", false, []string{"."}, log, false},
	}
	refused, found := 0, 0
	for draw := uint64(0); found < *damages && !t.Failed(); draw++ {
		c := cases[found%len(cases)]
		// damaged returns a store that has the damage of this draw.
		damaged := func() (s *Store, did string) {
			top, _ := os.MkdirTemp(filepath.Dir(stored), "")
			sh(t, top, "cp -a "+stored+" db")
			open := func() {
				if s, err = OpenStore(top, slog.New(slog.DiscardHandler)); err != nil {
					t.Fatal(err)
				}
			}
			if c.running {
				open()
				if _, release, err := s.Use(s.Points("db")[0].Dir, b.key); err == nil { // it makes the second copy
					release()
				}
				idle(t, s)
			}
			for _, dir := range c.dirs {
				one, err := harm(rand.New(rand.NewPCG(*damageSeed, draw)), filepath.Join(top, "db", dir), earlier, c.within)
				if did = strings.TrimPrefix(did+"; "+one, "; "); err != nil {
					t.Fatal(err)
				}
			}
			if !c.running {
				open()
			}
			return s, strings.Trim(did, "; ")
		}
		end := func(s *Store) { s.Close(); os.RemoveAll(s.dir) }
		s, did := damaged()
		if did == "" {
			end(s)
			continue
		}
		found++
		did = fmt.Sprintf("draw %d, in %s: %s", draw, c.name, did)
		repaired, err := s.Verify(t.Context(), "db", b.key)
		newest := s.Points("db")[0]
		if err != nil || len(repaired) == 0 && s.Summary()[0].Damaged == 0 {
			t.Errorf("%s, and a verification finds nothing: %v", did, err)
		}
		if got, err := restore(t, s, b.key); (c.repaired || newest.Damage == "") && (got != want || newest.Damage != "") {
			t.Errorf("%s, and after a verification %+v is not the point: %v", did, newest, err)
		}
		end(s)

		s, _ = damaged()
		switch got, err := restore(t, s, b.key); {
		case err == nil && got != want:
			t.Errorf("%s, and it is restored", did)
		case err != nil && (c.repaired || workerapi.DamageIn(err) == "" || s.Summary()[0].Damaged == 0):
			t.Errorf("%s, and a restore says %v, and the store %+v", did, err, s.Points("db"))
		case err != nil:
			refused++
		}
		end(s)
	}
	t.Logf("%d damages were found; %d restores were refused, and the others had an intact copy", found, refused)
}

// idle waits until a store has done what it does in the background.
func idle(t *testing.T, s *Store) {
	t.Helper()
	(&bed{t: t, stores: map[string]*Store{"": s}, guard: NewSchedule(ScheduleConfig{})}).idle("")
}
