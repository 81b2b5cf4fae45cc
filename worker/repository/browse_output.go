package repository

import (
	"archive/tar"
	"bufio"
	"io/fs"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/filecopy"
	workerapi "drover/worker/api"
)

const (
	pieceFiles = 256
	pieceBytes = 256 << 10
)

// list sends entries as a list.
type list struct {
	send  func(workerapi.FilesPiece) error
	files []workerapi.PointFile
}

var kinds = map[uint32]string{unix.S_IFDIR: "d", unix.S_IFREG: "-", unix.S_IFLNK: "l", unix.S_IFIFO: "p", unix.S_IFCHR: "c", unix.S_IFBLK: "b"}

// modeText returns a mode as ls -l prints it.
func modeText(mode uint32) string {
	text := []byte(fs.FileMode(mode & 0o777).String()[1:])
	for i, bit := range []uint32{unix.S_ISUID, unix.S_ISGID, unix.S_ISVTX} {
		if at := 3*i + 2; mode&bit != 0 && text[at] == 'x' {
			text[at] = "sst"[i]
		} else if mode&bit != 0 {
			text[at] = "SST"[i]
		}
	}
	return kinds[mode&unix.S_IFMT] + string(text)
}

func (l *list) Entry(e *Entry) error {
	f := workerapi.PointFile{Path: e.Path, Mode: modeText(e.Mode), UID: e.UID, GID: e.GID, Size: e.Size, Link: e.Link}
	if at := e.Modified().UTC(); e.Mtime != 0 {
		f.Modified = at
	}
	if l.files = append(l.files, f); len(l.files) < pieceFiles {
		return nil
	}
	return l.finish()
}

func (*list) Data(int64, []byte) error { return nil }

func (l *list) finish() error {
	piece := workerapi.FilesPiece{Files: l.files}
	l.files = nil
	return l.send(piece)
}

// archive sends entries as a tar stream with the names of filecopy.Pack.
type archive struct {
	send     func(workerapi.FilesPiece) error
	top, as  string // the path that was asked for, and its name in the stream
	out      *bufio.Writer
	tar      *tar.Writer
	at, size int64 // of the current file
	zeros    []byte
}

func newArchive(asked string, send func(workerapi.FilesPiece) error) *archive {
	a := &archive{send: send, top: path.Clean(asked), as: filecopy.Top(asked), zeros: make([]byte, 64<<10)}
	a.out = bufio.NewWriterSize(a, pieceBytes)
	a.tar = tar.NewWriter(a.out)
	return a
}

func (a *archive) Write(b []byte) (n int, err error) {
	for ; n < len(b) && err == nil; n += min(len(b)-n, pieceBytes) {
		err = a.send(workerapi.FilesPiece{Tar: b[n:min(len(b), n+pieceBytes)]})
	}
	return n, err
}

func (a *archive) Entry(e *Entry) error {
	if err := a.Data(a.size, nil); err != nil {
		return err
	}
	h := tar.Header{Format: tar.FormatPAX, Name: a.as, Mode: int64(e.Mode & 0o7777), Uid: e.UID, Gid: e.GID, ModTime: e.Modified()}
	if e.Path != a.top {
		h.Name += "/" + strings.TrimPrefix(strings.TrimPrefix(e.Path, a.top), "/")
	}
	a.at, a.size = 0, 0
	switch {
	case e.Kind() == unix.S_IFDIR:
		h.Typeflag, h.Name = tar.TypeDir, h.Name+"/"
	case e.Kind() == unix.S_IFREG:
		h.Typeflag, h.Size, a.size = tar.TypeReg, e.Size, e.Size
	case e.Kind() == unix.S_IFLNK:
		h.Typeflag, h.Linkname = tar.TypeSymlink, e.Link
	case e.Path == a.top:
		return errs.New(errs.Refused, "%s is no file, directory or symbolic link", e.Path)
	default:
		return a.send(workerapi.FilesPiece{Skipped: e.Path})
	}
	return a.tar.WriteHeader(&h)
}

// Data writes the hole before the data as zeros.
func (a *archive) Data(at int64, data []byte) error {
	for a.at < at {
		n, err := a.tar.Write(a.zeros[:min(int64(len(a.zeros)), at-a.at)])
		if a.at += int64(n); err != nil {
			return err
		}
	}
	if len(data) == 0 {
		return nil
	}
	n, err := a.tar.Write(data)
	a.at += int64(n)
	return err
}

func (a *archive) finish() error {
	err := a.Data(a.size, nil)
	if err == nil {
		err = a.tar.Close()
	}
	if err != nil {
		return err
	}
	return a.out.Flush()
}
