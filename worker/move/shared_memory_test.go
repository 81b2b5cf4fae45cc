package move_test

import (
	"bytes"
	"encoding/binary"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"

	"drover/engine"
	"drover/engine/image"
	"drover/testenv/transfertest"
	"drover/transfer"
	"drover/worker/move"
)

const (
	page     = image.PageSize
	size     = 1001 * page
	sharedId = 77
)

// target takes one piece of shared memory.
type target struct {
	transfertest.Memory
	memory *move.SharedMemory
	dir    string
}

func (t *target) Place(s transfer.Space, addr uint64, content []transfer.Content) error {
	return t.memory.Place(s.ID, addr, content)
}

func (t *target) Open(s transfer.Space) (transfer.PageWriter, error) {
	if w, err := t.memory.Open(t.dir, s.ID); w != nil || err != nil {
		return w, err
	}
	return t.Memory.Open(s)
}

// File takes images.
func (t *target) File(_ string, meta []byte) (io.WriteCloser, error) {
	return os.Create(filepath.Join(t.dir, string(meta)))
}

// message is a message of protobuf fields: numbers, and messages or text.
func message(fields map[protowire.Number]any) (b []byte) {
	for n, v := range fields {
		switch v := v.(type) {
		case int:
			b = protowire.AppendVarint(protowire.AppendTag(b, n, protowire.VarintType), uint64(v))
		case []byte:
			b = protowire.AppendBytes(protowire.AppendTag(b, n, protowire.BytesType), v)
		}
	}
	return b
}

// memfdImages are a dump's images of one file in memory (memfd_inode_entry) and of the descriptions by which it is open
// and mapped (memfd_file_entry).
func memfdImages(name string, size, seals int, open ...[]byte) map[string][]byte {
	return map[string][]byte{
		"files.img": imageOf(0x56303138, open...),
		"memfd.img": imageOf(0x48453499, message(map[protowire.Number]any{
			1: []byte(name), 2: 1001, 3: 1002, 4: size, 5: sharedId, 6: seals, 7: 1, 8: 0, 9: unix.S_IFREG | 0o640,
		})),
	}
}

const largeFile = 0o100000 // O_LARGEFILE, which the kernel sets by itself

// description is an open file that is the file in memory; a mapping's has no flags.
func description(number, flags, position int) []byte {
	owner := message(map[protowire.Number]any{1: 0, 2: 0, 3: 0, 4: 0, 5: 0})
	file := message(map[protowire.Number]any{1: number, 2: flags, 3: position, 4: owner, 5: 1})
	return message(map[protowire.Number]any{1: 17, 2: number, 20: file})
}

// mappedReadOnly adds a process that has the file mapped by description 5, and may not write to it.
func mappedReadOnly(images map[string][]byte) map[string][]byte {
	const status = 1<<14 | 1<<7 | 1 // a memfd, shared
	vma := message(map[protowire.Number]any{1: 0x10000, 2: 0x20000, 3: 0, 4: 5, 5: 1, 6: 1, 7: status, 10: unix.O_RDONLY})
	images["mm-1.img"] = imageOf(0x57492820, message(map[protowire.Number]any{14: vma}))
	return images
}

// segmentImages are a dump's images of one segment of System V memory: fields of ipc_shm_entry.
func segmentImages(size int) map[string][]byte {
	b := message(map[protowire.Number]any{1: message(map[protowire.Number]any{7: sharedId}), 2: size, 3: 1})
	return map[string][]byte{"ipcns-shm-9.img": imageOf(0x46283044, b)}
}

func imageOf(magic uint32, records ...[]byte) []byte {
	out := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, 0x54564319), magic)
	for _, b := range records {
		out = append(binary.LittleEndian.AppendUint32(out, uint32(len(b))), b...)
	}
	return out
}

func TestMemoryIsWhatTheTreeHadWhenItStoodStill(t *testing.T) {
	const readWrite, readOnly = unix.O_RDWR | largeFile, unix.O_RDONLY | largeFile
	mapping := description(5, 0, 0)
	heap := []move.SharedPiece{{ID: sharedId + 1, Name: "other"}, {ID: sharedId, Name: "heap"}}
	segment := func(size int64) []move.SharedPiece {
		return []move.SharedPiece{{ID: sharedId, Name: "/SYSVffffffb3", Size: size}}
	}
	for _, c := range []struct {
		what   string
		known  []move.SharedPiece // before it comes
		images map[string][]byte
		ahead  int64
		file   bool // it is taken from a file
	}{
		{"with room to place it ahead", nil, memfdImages("/dev/zero", size, unix.F_SEAL_SEAL), size, true},
		{"without", nil, memfdImages("/dev/zero", size, unix.F_SEAL_SEAL), -1 << 40, true},
		{"a memfd", heap, memfdImages("heap", size, unix.F_SEAL_SHRINK, description(4, readWrite, 4321), mapping), size, true},
		{"a memfd of another name", heap, memfdImages("pile", size, unix.F_SEAL_SEAL), size, false},
		{"a memfd that was not known", nil, memfdImages("heap", size, unix.F_SEAL_SEAL), size, false},
		{"a memfd that is open twice", heap, memfdImages("heap", size, 0, description(4, readWrite, 1), description(6, readWrite, 2)), size, false},
		{"a memfd that is open for reading", heap, memfdImages("heap", size, 0, description(4, readOnly, 0)), size, false},
		{"a memfd that is mapped for reading", heap, mappedReadOnly(memfdImages("heap", size, 0, mapping)), size, false},
		{"a memfd that ends within a page", heap, memfdImages("heap", size-page+100, 0), size, false},
		{"sealed", heap, memfdImages("heap", size, unix.F_SEAL_WRITE), size, false},
		{"System V memory", nil, segmentImages(size), size, true},
		{"System V memory that was known", segment(size), segmentImages(size), size, true},
		{"System V memory that was smaller", segment(page), segmentImages(size), size, true},
		{"System V memory that ends within a page", nil, segmentImages(size - page + 100), size, false},
		{"no images yet", nil, nil, size, false},
	} {
		t.Run(c.what, func(t *testing.T) {
			memory := move.NewSharedMemory(c.ahead)
			defer memory.Close()
			memory.OwnIPC = true
			must(t, memory.Begin(c.known))
			given, announced := memory.Inherit(), len(c.known) > 0 && c.known[0].Size > 0
			if len(given) != move.MaxSharedPieces || (given[engine.IPC] != nil) != announced {
				t.Errorf("the engine gets %v", given)
			}
			to := &target{memory: memory, dir: t.TempDir()}
			a, b := transfertest.Pipe()
			received := make(chan error, 1)
			go func() {
				_, err := transfer.Receive(t.Context(), b, to)
				received <- err
			}()
			s, err := transfer.NewSender(t.Context(), a, transfer.SenderConfig{})
			must(t, err)
			defer s.Close()

			space, want := transfer.Space{Kind: uint8(image.Shmem), ID: sharedId}, make([]byte, size)
			random := rand.New(rand.NewPCG(1, 2))
			fill := func(from, to int) []byte {
				for i := from * page; i < to*page; i++ {
					want[i] = byte(random.Uint32())
				}
				return want[from*page : to*page]
			}
			for at := 0; at < 1000; at += 200 {
				must(t, s.Place(space, uint64(at)*page, fill(at, at+200)))
			}
			_, err = s.EndRound(t.Context())
			must(t, err)
			must(t, s.Place(space, 300*page, fill(300, 310)))
			clear(want[320*page : 330*page])
			must(t, s.Place(space, 320*page, want[320*page:330*page]))
			_, err = s.EndRound(t.Context())
			must(t, err)
			// In the freeze some pages have changed, some are zeros, and the tree has given others back.
			for name, content := range c.images {
				must(t, s.File("image", []byte(name), -1, bytes.NewReader(content)))
			}
			clear(want[:50*page])
			clear(want[600*page : 700*page])
			must(t, s.MapHole(space, 50*page, 1, 50))
			must(t, s.Map(space, 100*page, 1, fill(100, 110)))
			must(t, s.MapHole(space, 110*page, 1, 390))
			clear(want[500*page : 510*page])
			must(t, s.Map(space, 500*page, 1, want[500*page:510*page]))
			must(t, s.MapHole(space, 510*page, 1, 90))
			must(t, s.MapHole(space, 700*page, 1, 300))
			clear(fill(1000, 1001)[100:])
			must(t, s.Map(space, 1000*page, 1, want[1000*page:]))
			_, err = s.Finish(t.Context())
			must(t, err)
			must(t, <-received)

			must(t, memory.Finish(to.dir))
			if !c.file {
				if in := to.Space(space); in == nil || !bytes.Equal(in.Pages[100*page], want[100*page:101*page]) {
					t.Error("its pages did not go into the images")
				}
				if n := memory.Bytes(); n != 0 {
					t.Errorf("%d bytes are taken for nothing", n)
				}
				return
			}
			names, err := image.LeaveSegments(to.dir)
			must(t, err)
			var was image.Memfd // nothing of a segment
			if names == nil {
				all, err := image.ReadMemfds(to.dir)
				if must(t, err); len(all) != 1 {
					t.Fatalf("the images name %+v", all)
				}
				was, names = all[0], map[uint64]string{sharedId: all[0].Name}
			}
			file := memory.Inherit()[image.MemfdKey(names[sharedId])]
			if file == nil {
				t.Fatalf("the images name no file: %v", names)
			}
			got := make([]byte, size+1)
			if n, err := file.ReadAt(got, 0); n != size || err != io.EOF || !bytes.Equal(got[:size], want) {
				t.Errorf("the file has %d bytes, %v, and other content: %t", n, err, !bytes.Equal(got[:size], want))
			}
			var st unix.Stat_t
			must(t, unix.Fstat(int(file.Fd()), &st))
			if st.Blocks*512 > (size/page-150)*page {
				t.Errorf("the file takes %d blocks", st.Blocks)
			}
			if was.Size > 0 {
				seals, err := unix.FcntlInt(file.Fd(), unix.F_GET_SEALS, 0)
				must(t, err)
				at, err := unix.Seek(int(file.Fd()), 0, io.SeekCurrent)
				must(t, err)
				if st.Uid != 1001 || st.Gid != 1002 || st.Mode&0o7777 != 0o640 || seals != was.Seals ||
					len(was.Open) > 0 && at != was.Open[0].Pos {
					t.Errorf("the file is %+v at %d with seals %#x, the images have %+v", st, at, seals, was)
				}
			}
			taken := memory.Bytes()
			if memory.Close(); taken != st.Blocks*512 || memory.Bytes() != taken {
				t.Errorf("the memory takes %d bytes, and %d once the files are closed", taken, memory.Bytes())
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
