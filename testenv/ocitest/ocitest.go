// Package ocitest writes OCI images for tests.
package ocitest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
)

// Entry is one entry of a layer.
type Entry struct {
	tar.Header
	Content string
}

// File returns a regular file.
func File(name, content string) Entry {
	return Entry{tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644, Size: int64(len(content))}, content}
}

// Other returns an entry without content; to is where a link leads.
func Other(kind byte, name, to string) Entry {
	return Entry{Header: tar.Header{Typeflag: kind, Name: name, Mode: 0o755, Linkname: to}}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Layer returns an archive of the entries.
func Layer(t testing.TB, entries ...Entry) []byte {
	t.Helper()
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		must(t, w.WriteHeader(&e.Header))
		_, err := w.Write([]byte(e.Content))
		must(t, err)
	}
	must(t, w.Close())
	return b.Bytes()
}

// Compress returns b as it is (0), by gzip (1) or by zstd (2).
func Compress(t testing.TB, how int, b []byte) []byte {
	t.Helper()
	switch how {
	case 1:
		var out bytes.Buffer
		w := gzip.NewWriter(&out)
		_, err := w.Write(b)
		must(t, errors.Join(err, w.Close()))
		return out.Bytes()
	case 2:
		w, err := zstd.NewWriter(nil)
		must(t, err)
		return w.EncodeAll(b, nil)
	}
	return b
}

// Blob stores bytes, or anything else as JSON, in a layout.
func Blob(t testing.TB, dir, mediaType string, v any) v1.Descriptor {
	t.Helper()
	b, raw := v.([]byte)
	if !raw {
		var err error
		b, err = json.Marshal(v)
		must(t, err)
	}
	d := v1.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(b), Size: int64(len(b))}
	must(t, os.MkdirAll(filepath.Join(dir, "blobs/sha256"), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "blobs/sha256", d.Digest.Encoded()), b, 0o600))
	return d
}

// Image stores an image in a layout, its layers plain, by gzip and by zstd in turn. change may be nil.
func Image(t testing.TB, dir string, change func(*v1.Image), layers ...[]byte) v1.Descriptor {
	t.Helper()
	config := v1.Image{Platform: v1.Platform{OS: "linux", Architecture: runtime.GOARCH}, RootFS: v1.RootFS{Type: "layers"}}
	var m v1.Manifest
	kinds := []string{v1.MediaTypeImageLayer, v1.MediaTypeImageLayerGzip, v1.MediaTypeImageLayerZstd}
	for i, l := range layers {
		config.RootFS.DiffIDs = append(config.RootFS.DiffIDs, digest.FromBytes(l))
		m.Layers = append(m.Layers, Blob(t, dir, kinds[i%3], Compress(t, i%3, l)))
	}
	if change != nil {
		change(&config)
	}
	m.SchemaVersion, m.Config = 2, Blob(t, dir, v1.MediaTypeImageConfig, config)
	return Blob(t, dir, v1.MediaTypeImageManifest, m)
}

// Index completes a layout with those images.
func Index(t testing.TB, dir string, images ...v1.Descriptor) {
	t.Helper()
	index := v1.Index{Manifests: images}
	index.SchemaVersion = 2
	b, err := json.Marshal(index)
	must(t, errors.Join(err, os.WriteFile(filepath.Join(dir, v1.ImageIndexFile), b, 0o600)))
	must(t, os.WriteFile(filepath.Join(dir, v1.ImageLayoutFile), []byte(`{"imageLayoutVersion":"1.0.0"}`), 0o600))
}
