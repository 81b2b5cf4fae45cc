package repository

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/gob"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/worker/files/mirror"
)

// memory is a store for one fuzzed input.
type memory struct {
	mu  sync.Mutex
	all map[string][]byte
}

func (m *memory) Put(_ context.Context, name string, data []byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.all[name] = data
	return nil
}

func (m *memory) Get(_ context.Context, name string, at, size int64) ([]byte, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	data, ok := m.all[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return data[min(at, int64(len(data))):min(at+size, int64(len(data)))], nil
}

func (m *memory) List(_ context.Context, dir string) (all []Object, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(m.all)) {
		if strings.HasPrefix(name, dir) {
			all = append(all, Object{Name: name, Size: int64(len(m.all[name]))})
		}
	}
	return all, nil
}

func (m *memory) Delete(_ context.Context, name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.all, name)
	return nil
}

func (*memory) String() string { return "memory" }

// forged has the plain parts of a repository with one snapshot and one pack. The fuzzer changes them, and they are sealed
// afterwards: whoever has the key, such as a storing host, must not crash the others.
type forged struct {
	ring                          *atrest.Key
	key                           *key
	header, records, index, frame []byte
}

const forgedPack = "0123456789abcdef01234567"

func newForged(f *testing.F) forged {
	var g forged
	g.ring, _ = atrest.NewKey(make(keyring.Secret, keyring.SecretSize))
	g.key, _ = deriveKey(g.ring)
	g.header = fmt.Appendf(nil, `{"format":1,"name":"1","key":%q,"size":8192,"packs":[%q]}`, g.key.id, forgedPack)
	w := &packer{pack: &pack{id: forgedPack}, key: g.key}
	for n := range uint16(2) {
		block := bytes.Repeat([]byte{byte(n)}, blockSize)
		_ = w.add(n, g.key.sum(block), block) // no frame ends
	}
	data, err := w.finish()
	if err == nil {
		g.frame = data[:w.ends[0]]
		g.index, err = g.key.open(nil, data[w.ends[0]:len(data)-4], "index "+forgedPack)
	}
	var records bytes.Buffer
	file := &Entry{Path: "file", Attributes: mirror.Attributes{Mode: unix.S_IFREG}, Size: 3*blockSize - 1}
	if err != nil || gob.NewEncoder(&records).Encode(record{file, []run{{Gap: 1, Count: 2}}, []patch{{Gap: 2}}}) != nil {
		f.Fatal(err)
	}
	g.records = records.Bytes()
	if err := g.use(f, g.objects()); err != nil {
		f.Fatalf("the unchanged parts cannot be read: %v", err)
	}
	return g
}

// objects seals the parts, and returns the snapshot and the pack.
func (g forged) objects() [2][]byte {
	z, _ := compressor()
	head := digested(append(binary.BigEndian.AppendUint32([]byte(magic), uint32(len(g.header))), g.header...), 0)
	data, _ := g.key.seal(slices.Clone(g.frame), g.index, "index "+forgedPack)
	return [2][]byte{
		digested(g.key.aead.Seal(slices.Clone(head), nil, z.EncodeAll(g.records, nil), head), len(head)),
		binary.BigEndian.AppendUint32(data, uint32(len(data)-len(g.frame))),
	}
}

// bounded is a Sink that fails a test for content outside its file.
type bounded struct {
	testing.TB
	size int64
}

func (b *bounded) Entry(e *Entry) error { b.size = e.Size; return nil }

func (b *bounded) Data(at int64, data []byte) error {
	if at < 0 || at+int64(len(data)) > b.size {
		b.Errorf("%d bytes at %d, in a file of %d", len(data), at, b.size)
	}
	return nil
}

// use does all that can be done with a repository, and returns the result of reading its snapshot.
func (g forged) use(t testing.TB, stored [2][]byte) error {
	ctx := t.Context()
	r := Open(&memory{all: map[string][]byte{
		g.key.id + "/points/1": stored[0], fmt.Sprintf("%s/packs/%s-%x", g.key.id, forgedPack, sha256.Sum256(stored[1])): stored[1],
	}})
	all, err := r.Snapshots(ctx)
	if err != nil || len(all) != 1 {
		t.Fatalf("it lists %v: %v", all, err)
	}
	from, err := r.Read(ctx, g.ring, all[0])
	if err == nil {
		err = from.Walk(ctx, Query{Content: true}, &bounded{TB: t})
	}
	_ = Open(&memory{all: map[string][]byte{}}).Copy(ctx, g.ring, r, all[0], nil)
	_ = r.Verify(ctx, g.ring, func(int64, int64) {})
	_ = r.Prune(ctx, Pruning{Key: g.ring, Now: true})
	return err
}

func FuzzObjects(f *testing.F) {
	g := newForged(f)
	stored := g.objects()
	f.Add(stored[0], stored[1])
	f.Fuzz(func(t *testing.T, snapshot, pack []byte) { _ = g.use(t, [2][]byte{snapshot, pack}) })
}

func FuzzSealed(f *testing.F) {
	g := newForged(f)
	f.Add(g.header, g.records, g.index)
	f.Add(bytes.Replace(g.header, []byte("8192"), []byte("0"), 1), g.records, g.index)
	f.Fuzz(func(t *testing.T, header, records, index []byte) {
		g := g
		g.header, g.records, g.index = header, records, index
		_ = g.use(t, g.objects())
	})
}
