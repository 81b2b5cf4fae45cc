// Package oci makes a root file system of an image in the OCI image layout: a directory, or a tar archive of one. It
// trusts nothing in the image: every blob is checked against its digest, and no name or link leads out of the root.
//
// Start at Unpack in image.go. layout.go reads blobs, layer.go applies one layer.
package oci

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	_ "crypto/sha256" // for digests
	_ "crypto/sha512"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Source is an image on this host.
type Source struct {
	Path string
	Tag  string // chooses among several images, may be ""
}

// Find reports whether a name, PATH or PATH:TAG, is that of an image: a file, or a directory with the image layout.
func Find(name string) (Source, bool) {
	s := Source{Path: name}
	info, err := os.Stat(name)
	for err != nil {
		colon := strings.LastIndexByte(s.Path, ':')
		if colon < 0 {
			return s, false
		}
		s = Source{name[:colon], name[colon+1:]}
		info, err = os.Stat(s.Path)
	}
	_, err = os.Stat(filepath.Join(s.Path, v1.ImageLayoutFile))
	return s, err == nil || info.Mode().IsRegular()
}

// layout gives the files of an image.
type layout struct {
	dir     string
	members map[string]*io.SectionReader // of an archive, else nil
	opened  []*os.File
}

func (l *layout) close() {
	for _, f := range l.opened {
		f.Close()
	}
}

// open returns a file of the layout.
func (l *layout) open(name string) (*io.SectionReader, error) {
	if l.members == nil {
		return l.openFile(filepath.Join(l.dir, name))
	}
	m := l.members[name]
	if m == nil {
		return nil, fs.ErrNotExist
	}
	return io.NewSectionReader(m, 0, m.Size()), nil
}

func (l *layout) openFile(name string) (*io.SectionReader, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, invalid("%s is no regular file", name)
	}
	f, err := os.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	l.opened = append(l.opened, f)
	return io.NewSectionReader(f, 0, info.Size()), nil
}

// readArchive notes where the members of an archive are. A compressed one is expanded into scratch first.
func (l *layout) readArchive(ctx context.Context, name, scratch string, left *Limits) error {
	whole, err := l.openFile(name)
	if err != nil {
		return err
	}
	plain, compressed, err := expand(ctx, io.NewSectionReader(whole, 0, whole.Size()))
	if err != nil {
		return err
	}
	defer plain.Close()
	if compressed {
		if whole, err = l.spool(plain, scratch, left); err != nil {
			return err
		}
	}
	l.members = map[string]*io.SectionReader{}
	for r := tar.NewReader(whole); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return invalid("it is no tar archive (plain, gzip or zstd), or is cut short: %w", err)
		}
		if len(l.members) == maxMembers {
			return invalid("the archive has more than %d files", maxMembers)
		}
		if at, err := whole.Seek(0, io.SeekCurrent); err == nil && h.Typeflag == tar.TypeReg {
			l.members[path.Clean(h.Name)] = io.NewSectionReader(whole, at, h.Size)
		}
	}
}

// spool writes a stream into a file without a name.
func (l *layout) spool(r io.Reader, scratch string, left *Limits) (*io.SectionReader, error) {
	f, err := os.CreateTemp(scratch, "archive")
	if err != nil {
		return nil, err
	}
	l.opened = append(l.opened, f)
	if err := os.Remove(f.Name()); err != nil {
		return nil, err
	}
	n, err := io.Copy(f, io.LimitReader(r, left.Bytes+1))
	if err != nil {
		return nil, invalid("expand the archive: %w", err)
	}
	return io.NewSectionReader(f, 0, n), left.take(n)
}

// read hands a blob to use, and fails if it is not what the descriptor says.
func (l *layout) read(ctx context.Context, d v1.Descriptor, use func(io.Reader) error) error {
	if err := d.Digest.Validate(); err != nil {
		return invalid("digest %q: %w", d.Digest, err)
	}
	blob, err := l.open(path.Join(v1.ImageBlobsDir, d.Digest.Algorithm().String(), d.Digest.Encoded()))
	if err != nil {
		return invalid("blob %s: %w", d.Digest, err)
	}
	if blob.Size() != d.Size {
		return invalid("blob %s has %d bytes, not %d", d.Digest, blob.Size(), d.Size)
	}
	check := d.Digest.Verifier()
	r := io.TeeReader(interruptible{ctx, blob}, check)
	failed := use(r)
	if _, err := io.Copy(io.Discard, r); err != nil {
		return err
	}
	if !check.Verified() { // which explains whatever else went wrong
		return invalid("blob %s is damaged: its content has another digest", d.Digest)
	}
	return failed
}

// expand decompresses a stream if it begins as gzip or zstd do. Media types are not asked: tools mislabel them.
func expand(ctx context.Context, r io.Reader) (plain io.ReadCloser, compressed bool, err error) {
	in := bufio.NewReaderSize(interruptible{ctx, r}, 256<<10)
	switch head, _ := in.Peek(4); {
	case bytes.HasPrefix(head, []byte{0x1f, 0x8b}):
		if plain, err = gzip.NewReader(in); err != nil {
			return nil, true, invalid("read gzip: %w", err)
		}
		return plain, true, nil
	case string(head) == "\x28\xb5\x2f\xfd", len(head) == 4 && head[0]>>4 == 5 && string(head[1:]) == "\x2a\x4d\x18":
		d, err := zstd.NewReader(in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(128<<20))
		if err != nil {
			return nil, true, err
		}
		return d.IOReadCloser(), true, nil
	}
	return io.NopCloser(in), false, nil
}

// interruptible reads until its context is done.
type interruptible struct {
	ctx context.Context
	r   io.Reader
}

func (i interruptible) Read(b []byte) (int, error) {
	if err := i.ctx.Err(); err != nil {
		return 0, err
	}
	return i.r.Read(b)
}

func invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, format, args...).
		WithNext("write the image anew, as with `podman save --format oci-archive` or `skopeo copy … oci-archive:FILE`")
}
