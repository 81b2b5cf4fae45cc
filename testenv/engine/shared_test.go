package engine_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/criu"
	"drover/engine/image"
	"drover/engine/track"
)

// sharers are programs of which two processes write to the same memory; that of System V has an IPC namespace of its own.
var sharers = map[string][]string{
	"memfd":     {"shm", "-kind", "memfd", "-size", "2M", "-say", "20ms"},
	"anonymous": {"shm", "-kind", "anonymous", "-size", "2M", "-say", "20ms"},
	"System V":  {"unshare", "--ipc", "shm", "-kind", "sysv", "-size", "2M", "-say", "20ms"},
}

func startSharer(t *testing.T, argv []string) *outside {
	t.Helper()
	v := startOutside(t, argv...)
	eventually(t, "both processes share memory", func() bool { return len(v.pids()) == 2 && len(v.shared(t)) > 0 })
	v.works(t)
	return v
}

// What trackers hand over of memory that processes share is compared with what they have when they stand still.
func TestSharedMemoryIsHandedOverByteForByte(t *testing.T) {
	onHost(t, func() {
		for name, make := range trackers {
			for kind, argv := range sharers {
				t.Run(name+"/"+kind, func(t *testing.T) {
					v := startSharer(t, argv)
					tr, got := make(v.tree), received{}
					for range 5 {
						_, err := tr.Round(t.Context(), got.take)
						must(t, err)
						v.works(t)
					}
					v.freeze(t, true)
					before := v.compareShared(t, got)
					_, err := tr.Round(t.Context(), got.take)
					must(t, err)
					after := v.compareShared(t, got)
					t.Logf("differing pages: %d of %d before the last round, %d after it", before.differed, before.same+before.differed, after.differed)
					if before.differed == 0 || after.differed > 0 || after.same < 512 {
						t.Errorf("before the last round %+v, after it %+v", before, after)
					}
					v.freeze(t, false)
					must(t, tr.Close())
					v.untouched(t)
					v.ends(t)
				})
			}
		}
	}, "./testenv/victims/shm")
}

// A lazy dump leaves shared memory where it is in any other: whole in the images. No tracker is asked about it.
func TestSharedMemoryIsWholeInALazyDump(t *testing.T) {
	onHost(t, func() {
		for kind, argv := range sharers {
			t.Run(kind, func(t *testing.T) {
				v := startSharer(t, argv)
				dir := t.TempDir()
				images, err := os.Open(dir)
				must(t, err)
				defer images.Close()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				tr := newWP(v.tree)
				_, err = tr.Round(ctx, ignore)
				must(t, err)
				h, err := criu.New(criu.Config{}).Dump(ctx, engine.DumpRequest{Tree: v.tree, Images: images, Lazy: true})
				must(t, err)
				spaces, err := image.Spaces(dir)
				must(t, err)
				spaces = slices.DeleteFunc(spaces, func(s image.Space) bool { return s.Kind != image.Shmem })
				got := received{}
				for _, s := range spaces {
					_, entries, err := image.ReadPagemap(dir, s)
					must(t, err)
					for _, e := range entries {
						if e.Flags&image.PELazy != 0 || e.Flags&image.PEPresent == 0 {
							t.Errorf("%s: %d pages from %#x are not in the image (flags %#x)", s, e.Pages, e.Addr, e.Flags)
						}
					}
					must(t, image.ReadPages(dir, s, func(addr uint64, data []byte) error { return got.take(s, addr, data) }))
				}
				if seen := v.compareShared(t, got); seen.differed > 0 || seen.same < 512 {
					t.Errorf("%+v of %v", seen, spaces)
				}
				must(t, h.Abort(ctx))
				must(t, tr.Close())
				v.works(t)
				v.untouched(t)
				v.ends(t)
			})
		}
	}, "./testenv/victims/shm")
}

// A lazy dump that is asked to leaves out shared memory that a process has mapped, and names its pages. What a tracker
// hands over in the freeze is then what the processes have.
func TestSharedMemoryIsLeftOutOfADumpThatIsAskedTo(t *testing.T) {
	onHost(t, func() {
		for kind, argv := range sharers {
			t.Run(kind, func(t *testing.T) {
				v := startSharer(t, argv)
				dir := t.TempDir()
				images, err := os.Open(dir)
				must(t, err)
				defer images.Close()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				tr, got := newWP(v.tree), received{}
				_, err = tr.Round(ctx, got.take)
				must(t, err)
				v.works(t)
				var changes *track.Changes
				h, err := criu.New(criu.Config{}).Dump(ctx, engine.DumpRequest{Tree: v.tree, Images: images, Lazy: true, LazyShared: true, AtFreeze: func(ctx context.Context) error {
					exact, _ := track.AsExact(tr)
					if changes, err = exact.Changed(ctx); err != nil {
						return err
					}
					return changes.HandOver(ctx, got.take)
				}})
				must(t, err)
				if st := changes.Shared(); st.Emitted == 0 || st.Emitted == st.Scanned {
					t.Errorf("in the freeze %d of %d pages were handed over", st.Emitted, st.Scanned)
				}
				still, err := track.OpenStill(v.tree)
				must(t, err)
				defer still.Close()
				left, has := 0, 0
				for _, p := range v.shared(t) {
					s := image.Space{Kind: image.Shmem, ID: p.inode}
					has += len(got[s])
					_, entries, err := image.ReadPagemap(dir, s)
					must(t, err)
					for _, e := range entries {
						if e.Flags&image.PEPresent != 0 {
							continue
						}
						must(t, changes.Split(s, e.Addr, e.End(), func(start, end uint64, same bool) error {
							if !same {
								t.Errorf("%s: %#x-%#x counts as changed", s, start, end)
							}
							return nil
						}))
						page := make([]byte, image.PageSize)
						for at := e.Addr; at < e.End(); at += image.PageSize {
							left++
							if must(t, still.Read(s, at, page)); string(page) != string(got[s][at]) {
								t.Errorf("%s: page %#x is not what was handed over", s, at)
							}
						}
					}
				}
				if left != has || has == 0 {
					t.Errorf("%d of %d pages were left out", left, has)
				}
				if seen := v.compareShared(t, got); seen.differed > 0 || seen.same < 512 {
					t.Errorf("%+v", seen)
				}
				must(t, h.Abort(ctx))
				must(t, tr.Close())
				v.works(t)
				v.untouched(t)
				v.ends(t)
			})
		}
	}, "./testenv/victims/shm")
}

// Anonymous memory that the images name as a descriptor's is that file from then on, whatever the images have of its
// pages. System V memory that they have no pages of gets those of a file, which has none of them any more.
func TestSharedMemoryIsRestoredFromAFile(t *testing.T) {
	onHost(t, func() {
		for kind, give := range map[string]func(dir string, names map[uint64]string) error{
			"anonymous": image.RenameMemfds, "memfd": image.RenameMemfds, "System V": image.GiveSegments,
		} {
			t.Run(kind, func(t *testing.T) {
				v := startSharer(t, sharers[kind])
				dir := t.TempDir()
				images, err := os.Open(dir)
				must(t, err)
				defer images.Close()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				e := criu.New(criu.Config{})
				h, err := e.Dump(ctx, engine.DumpRequest{Tree: v.tree, Images: images})
				must(t, err)
				shared := v.shared(t)
				if len(shared) != 1 {
					t.Fatalf("the processes share %+v", shared)
				}
				space := image.Space{Kind: image.Shmem, ID: shared[0].inode}
				name := map[string]string{"anonymous": "/dev/zero", "memfd": "shm"}[kind]
				if name != "" {
					all, err := image.ReadMemfds(dir)
					if must(t, err); len(all) != 1 || all[0].ID != space.ID || all[0].Name != name || all[0].Size != 2<<20 ||
						all[0].Seals != unix.F_SEAL_SEAL || len(all[0].Open) != map[string]int{"memfd": 1}[kind] || all[0].Huge {
						t.Fatalf("the images have %+v, the processes %+v", all, shared)
					}
					readOnly, err := image.ReadOnlyMemfds(dir)
					if must(t, err); len(readOnly) > 0 {
						t.Errorf("%v are mapped for reading", readOnly)
					}
				} else if all, err := image.ReadSegments(dir); err != nil || !slices.Equal(all, []image.Segment{{ID: space.ID, Size: 2 << 20, Mode: 0o640}}) {
					t.Fatalf("the images have %+v, %v, the processes %+v", all, err, shared)
				}
				still, err := track.OpenStill(v.tree)
				must(t, err)
				content := make([]byte, 2<<20)
				must(t, still.Read(space, 0, content))
				must(t, still.Close())
				_, err = h.Commit(ctx)
				must(t, err)
				<-v.done

				fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
				must(t, err)
				file := os.NewFile(uintptr(fd), "shared memory")
				defer file.Close()
				_, err = file.Write(content)
				must(t, err)
				must(t, os.Remove(filepath.Join(dir, image.PagemapName(space))))
				must(t, give(dir, map[uint64]string{space.ID: "given"}))
				h, err = e.Restore(ctx, engine.RestoreRequest{
					Images: images, Cgroup: v.tree.Cgroup, Inherit: map[string]*os.File{image.MemfdKey("given"): file},
				})
				must(t, err)
				_, err = h.Commit(ctx)
				must(t, err)
				v.works(t)
				var st unix.Stat_t
				must(t, unix.Fstat(fd, &st))
				switch now := v.shared(t); {
				case len(now) != 1:
					t.Errorf("the processes share %+v", now)
				case name != "" && now[0].inode != st.Ino:
					t.Errorf("the processes share %+v, not the file %d", now, st.Ino)
				case kind == "System V" && (now[0].inode != space.ID || st.Blocks > 0):
					t.Errorf("the processes share %+v instead of segment %d, and the file has %d blocks", now, space.ID, st.Blocks)
				}
				must(t, unix.Kill(v.tree.Pid, unix.SIGTERM))
				eventually(t, "the tree ends", func() bool { return len(v.pids()) == 0 })
				v.lastWords(t)
			})
		}
	}, "./testenv/victims/shm")
}

// piece is where a process has memory that others have too.
type piece struct {
	pid                       int
	start, end, offset, inode uint64
}

// shared lists one place of every piece of memory, files apart, that the tree's processes share.
func (v *outside) shared(t *testing.T) (all []piece) {
	for _, pid := range v.pids() {
		maps, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
		for line := range strings.Lines(string(maps)) {
			p := piece{pid: pid}
			var perm, device string
			if _, err := fmt.Sscanf(line, "%x-%x %s %x %s %d", &p.start, &p.end, &perm, &p.offset, &device, &p.inode); err != nil {
				t.Fatal(err)
			}
			memory := strings.Contains(line, "/memfd:") || strings.Contains(line, "/SYSV") || strings.Contains(line, "/dev/zero")
			if strings.HasSuffix(perm, "s") && memory && !slices.ContainsFunc(all, func(o piece) bool { return o.inode == p.inode }) {
				all = append(all, p)
			}
		}
	}
	return all
}

// compareShared reads what the processes themselves see, of each piece by the number that CRIU's images have for it; a page that nobody handed over must be zeroes.
func (v *outside) compareShared(t *testing.T, got received) (seen sight) {
	t.Helper()
	for _, p := range v.shared(t) {
		mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", p.pid))
		must(t, err)
		have := got[image.Space{Kind: image.Shmem, ID: p.inode}]
		for at := p.start; at < p.end; at += image.PageSize {
			page := make([]byte, image.PageSize)
			_, err := mem.ReadAt(page, int64(at))
			must(t, err)
			was := have[p.offset+at-p.start]
			if was == nil {
				was = make([]byte, image.PageSize)
			}
			if string(was) == string(page) {
				seen.same++
			} else {
				seen.differed++
			}
		}
		mem.Close()
	}
	return seen
}
