package mirror

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"hash"
	"maps"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// Depth selects what a fingerprint covers.
type Depth int

// The depths. Names reads no file content.
const (
	Names Depth = iota // names and attributes
	All                // content too
)

// Fingerprint returns a digest of a directory, and the bytes of content that it read. It covers names, content, links,
// owners, modes, extended attributes and modification times in seconds. It ignores holes and access times, so that it
// survives copying with ordinary tools.
func Fingerprint(ctx context.Context, v Volume, depth Depth) (sum string, read int64, err error) {
	all, err := scan(ctx, v.Dir, v.Skip)
	if err != nil {
		return "", 0, err
	}
	f := fingerprint{top: v.Dir, sum: sha256.New(), names: map[inode]string{}}
	for i := range all {
		if all[i].after {
			continue
		}
		if err := f.entry(ctx, &all[i], depth); err != nil {
			return "", f.read, &os.PathError{Op: "read", Path: all[i].path, Err: err}
		}
	}
	return hex.EncodeToString(f.sum.Sum(nil)), f.read, nil
}

type fingerprint struct {
	top   *os.File
	sum   hash.Hash
	names map[inode]string // the last path under which each inode was seen
	read  int64
	buf   []byte
}

// described is the part of an entry that is hashed besides its content. Names are quoted, because JSON requires UTF-8.
type described struct {
	Path  string `json:"path"`
	Same  string `json:"same,omitempty"` // an earlier name of the same file
	Size  int64  `json:"size,omitempty"`
	Mtime int64  `json:"mtime"` // in seconds: archives keep no more
	Attributes
}

func (f *fingerprint) entry(ctx context.Context, e *entry, depth Depth) error {
	s, err := inParent(f.top, e.path, 0)
	if err != nil {
		return err
	}
	defer s.close()
	a, err := attributesOf(s, &e.stat)
	if err != nil {
		return err
	}
	maps.DeleteFunc(a.Extended, func(name string, _ []byte) bool { return IsHostsLabel(name) })
	d := described{Path: strconv.Quote(e.path), Mtime: time.Unix(0, a.Mtime).Unix(), Attributes: *a}
	d.Atime, d.FarMtime, d.Link = 0, 0, strconv.Quote(a.Link)
	regular := e.kind() == unix.S_IFREG
	if regular {
		d.Size = e.stat.Size
	}
	if e.kind() != unix.S_IFDIR {
		d.Same = f.names[e.id()]
		f.names[e.id()] = d.Path
	}
	b, err := json.Marshal(d)
	if err != nil {
		return err
	}
	f.write(int64(len(b)), b)
	if !regular || d.Same != "" || depth == Names {
		return nil
	}
	return f.content(ctx, e)
}

// write hashes a number, such as a length or an offset, followed by b.
func (f *fingerprint) write(n int64, b []byte) {
	f.sum.Write(binary.BigEndian.AppendUint64(nil, uint64(n)))
	f.sum.Write(b)
}

// content adds a file's blocks that are not all zeros, each with its offset.
func (f *fingerprint) content(ctx context.Context, e *entry) error {
	opened, err := reopen(f.top, e, nil) // no tree runs on these files
	file := opened.File
	if err != nil {
		return err
	}
	if file == nil {
		return unix.ENOENT // it was replaced meanwhile
	}
	defer file.Close()
	if f.buf == nil {
		f.buf = make([]byte, chunk)
	}
	for at := int64(0); at < e.stat.Size; {
		data, end, err := extent(file, at, e.stat.Size)
		if err != nil {
			return err
		}
		for at = data; at < end; {
			if err := ctx.Err(); err != nil {
				return err
			}
			part := f.buf[:min(int64(len(f.buf)), end-at)]
			if _, err := file.ReadAt(part, at); err != nil {
				return err
			}
			f.read += int64(len(part))
			for ; len(part) > 0; part = part[min(block, len(part)):] {
				if b := part[:min(block, len(part))]; !bytes.Equal(b, zeros[:len(b)]) {
					f.write(at, b)
				}
				at += int64(min(block, len(part)))
			}
		}
	}
	f.write(-1, nil)
	return nil
}

var zeros [block]byte

// Size returns how much disk space the files of a directory take, holes not counted.
func Size(ctx context.Context, v Volume) (bytes int64, err error) {
	all, err := scan(ctx, v.Dir, v.Skip)
	met := map[inode]bool{}
	for i := range all {
		if e := &all[i]; !e.after && !met[e.id()] {
			met[e.id()] = true
			bytes += min(e.stat.Blocks*512, (e.stat.Size+block-1)/block*block)
		}
	}
	return bytes, err
}
