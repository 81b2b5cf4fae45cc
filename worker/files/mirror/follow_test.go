package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// followedPair returns a pair on an ext4 of its own, or in the first directory of -on, that goes by events. Directories
// with so many names are watched. No file counts as young, so that only an event has it looked at.
func followedPair(t *testing.T, directory int) *pair {
	memory, disk := t.TempDir(), t.TempDir()
	if dir, _, _ := strings.Cut(*places, ","); dir != "" {
		disk = dir
	} else {
		mount(t, "-t", "tmpfs", "-o", "size=1g", "drover-test", memory)
		makeDisk(t, memory+"/disk", 512<<20)
		mount(t, "-t", "ext4", "-o", "loop", memory+"/disk", disk)
	}
	dir, err := os.MkdirTemp(disk, "follow-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	newPair(t, dir, "").sh("mkdir from to outside")
	p := newPair(t, dir+"/from", dir+"/to")
	p.source.least.entries, p.source.least.directory, p.source.least.file = 0, directory, math.MaxInt64
	p.mustFollow, p.ahead = true, time.Hour
	p.pass(Running)
	return p
}

func eachFollower(t *testing.T, test func(*testing.T, *pair)) {
	t.Run("directories are listed", func(t *testing.T) { test(t, followedPair(t, math.MaxInt)) })
	t.Run("directories are watched", func(t *testing.T) { test(t, followedPair(t, 0)) })
}

// rest makes a pass, and forgets the events so far as the next second would.
func (p *pair) rest() {
	p.pass(Running)
	clear(p.source.volume(3).follower.recent)
}

// freeze makes the passes of a freeze, compares, and returns how many names they have looked at.
func (p *pair) freeze(what string) int {
	p.Helper()
	names := p.opts(PassOptions{When: Still}).Names + p.pass(Again).Names
	p.equal(what)
	return names
}

func TestOnlyChangedNamesAreLookedAt(t *testing.T) {
	p := followedPair(t, usualThresholds.directory)
	p.sh("mkdir long short; seq -f long/%g 1000 | xargs touch; touch short/1")
	names := 0
	for i := 1; i < 10; i++ { // the kernel may drop an event
		p.rest()
		p.sh(fmt.Sprintf("echo x > long/%[1]d; rm long/1%[1]d; mv long/2%[1]d short; echo y > long/new%[1]d", i))
		if names = p.freeze("a few changes"); names < 50 {
			return
		}
	}
	t.Errorf("%d names were looked at", names)
}

// Each change comes alone, and from a process that is not the tree's.
func TestEventsTellEachChangeOfANameOrAFile(t *testing.T) {
	eachFollower(t, func(t *testing.T, p *pair) {
		p.sh("mkdir -p a/b/c d ../outside/in/deep; for f in a/b/c/f a/b/g d/h ../outside/in/deep/i; do seq 9999 > $f; done")
		for _, script := range []string{
			"ln a/b/c/f ../outside/f", "echo more >> ../outside/f", "chmod 600 ../outside/f", "ln ../outside/f d/f",
			"touch -r d/h ../outside/t; echo x | dd of=d/h conv=notrunc; touch -r ../outside/t d/h",
			"cp --reflink=auto d/h a/b/g", "fallocate -p -l 4096 d/h",
			"mv a/b d/b", "echo more >> d/b/g", "touch d/b/c/new", "chown 5 d/b/c",
			"mv ../outside/in a", "echo more >> a/in/deep/i", "touch a/in/deep/j",
			"mv a/in ../outside; echo away >> ../outside/in/deep/i; rm ../outside/in/deep/j; mv ../outside/in a",
			"mv a/in ../outside", "touch ../outside/in/deep/k", "mv ../outside/in a", "rm a/in/deep/k",
			"rm -r a/in/deep; mkdir a/in/deep; echo 1 > a/in/deep/l", "touch a/in/deep/m",
			"mv a x; mv d a; mv x d", "touch a/n d/o", "rm -r d; echo file > d",
		} {
			p.rest()
			p.sh(script)
			p.freeze(script)
		}
		p.rest()
		if err := unix.Setxattr(p.from+"/a/b", "user.a", []byte("b"), 0); err != nil {
			t.Fatal(err)
		}
		p.freeze("an attribute of a directory")
	})
}

func TestEventsTellEachWayToWrite(t *testing.T) {
	p := followedPair(t, 0)
	t.Chdir(p.from)
	w := &torturer{Rand: rand.New(rand.NewPCG(uint64(*seed), 0))}
	if err := w.prepare(); err != nil {
		t.Fatal(err)
	}
	defer w.release()
	for _, k := range kinds {
		if k.rare || k.name == "store" {
			continue
		}
		p.sh(fmt.Sprintf("for f in $(seq -f f%%02g 0 %d); do test -s $f || seq 60000 > $f; done", tortured-1))
		p.rest()
		if err := k.do(w); err != nil && !k.optional {
			t.Fatalf("%s: %v", k.name, err)
		}
		p.freeze(k.name)
	}
}

func TestAStoreWithoutAnEventIsFoundAfterTheMappingHasGone(t *testing.T) {
	p := followedPair(t, 0)
	p.pids = []int{os.Getpid()}
	p.sh("seq 1000 > table")
	err := withMapping(p.from+"/table", func(memory []byte) {
		memory[0]++
		p.rest()
		memory[0]++ // the page is dirty already
	})
	if err != nil {
		t.Fatal(err)
	}
	p.freeze("the second store")
}

func TestAllIsLookedAtWhenNamesWereLost(t *testing.T) {
	p := followedPair(t, 0)
	p.sh("touch a b")
	p.rest()
	limit, err := os.ReadFile("/proc/sys/fs/inotify/max_queued_events")
	most, _ := strconv.Atoi(strings.TrimSpace(string(limit)))
	for i := 0; i <= most/4 && err == nil; i++ {
		err = unix.Renameat2(unix.AT_FDCWD, p.from+"/a", unix.AT_FDCWD, p.from+"/b", unix.RENAME_EXCHANGE)
	}
	if err != nil {
		t.Fatal(err)
	}
	p.sh("echo unheard > c")
	p.freeze("after the queue was full")
	p.sh("echo heard > d")
	p.freeze("later")
}

func TestAVolumeWithAMountBelowItIsScanned(t *testing.T) {
	for _, name := range []string{"dir", "dir/file"} {
		p := followedPair(t, 0)
		p.sh("mkdir dir ../outside/dir; echo under > dir/file; echo over > ../outside/dir/file")
		p.rest()
		p.mustFollow = false
		t.Run(name, func(t *testing.T) {
			mount(t, "--bind", p.from+"/../outside/"+name, p.from+"/"+name)
			if why := p.pass(Still).Scanned; !errors.Is(why, errMounted) {
				t.Errorf("it is scanned because: %v", why)
			}
			p.equal("mounted")
		})
		p.freeze("unmounted")
	}
}

func TestEventsTellWhatAnOverlayDoesToItsLayer(t *testing.T) {
	eachFollower(t, func(t *testing.T, p *pair) {
		p.sh("cd ..; mkdir -p from.work lower/a/b lower/c; for f in a/b/d a/e c/f g h; do seq 999 > lower/$f; done")
		merged := newPair(t, overlayOn(t, filepath.Dir(p.from), "from"), "")
		for _, script := range []string{
			"chmod 600 a/b/d", "echo more >> a/b/d", "rm a/e", "echo again > a/e", "mv g a", "mv c i", "ln h j", "rm -r a", "mkdir a",
		} {
			p.rest()
			merged.sh(script)
			p.freeze(script)
		}
		p.rest()
		if err := withMapping(merged.from+"/h", func(memory []byte) { memory[0]++ }); err != nil {
			t.Fatal(err)
		}
		p.freeze("a store")
	})
}

// TestNoChangeOfANameIsMissed shuffles a tree of names, within the volume and across its border, while passes are made.
func TestNoChangeOfANameIsMissed(t *testing.T) {
	eachFollower(t, func(t *testing.T, p *pair) {
		w := &torturer{Rand: rand.New(rand.NewPCG(uint64(*seed), 0))}
		for stop := 0; stop < 10**stops && !t.Failed(); stop++ {
			p.ahead = 0
			var done atomic.Bool
			var shuffler sync.WaitGroup
			t.Cleanup(shuffler.Wait)
			shuffler.Go(func() {
				defer done.Store(true)
				for range 1 << w.IntN(11) {
					_ = w.shuffle(p.from, p.from, p.from+"/../outside") // many are not possible
				}
			})
			for !done.Load() {
				p.pass(Running)
			}
			p.ahead = time.Hour
			p.freeze(fmt.Sprint("stop ", stop))
			p.rest()
		}
	})
}

func TestAPassThatFailsLosesNoEvent(t *testing.T) {
	p := followedPair(t, 0)
	p.sh("touch new")
	v, err := p.volume(p.from)
	if err != nil {
		t.Fatal(err)
	}
	defer v.Dir.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := p.source.Pass(ctx, []Volume{v}, PassOptions{Writers: &Writers{}}, io.Discard); err == nil {
		t.Fatal("the pass was not broken off")
	}
	p.freeze("after a pass that has sent nothing")
}
