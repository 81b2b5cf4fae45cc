// Package output keeps the stdout and stderr of the trees that drover starts: it makes their files, limits their size
// and reads them. Start with Copy and Tender.
package output

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// Copy copies a workload's output in dir to w: the last lines of each stream or all of it. With Follow it goes on until
// ctx is done or exit is closed. exit is nil if the tree has ended.
func Copy(ctx context.Context, name, dir string, opts workerapi.LogOptions, exit <-chan struct{}, w io.Writer) error {
	wanted := streams
	switch opts.Stream {
	case "":
	case "stdout", "stderr":
		wanted = []string{opts.Stream}
	default:
		return errs.New(errs.Invalid, "there is no stream %q", opts.Stream).WithNext("choose stdout or stderr")
	}
	changes, err := watchDir(dir)
	if err != nil {
		return errs.New(errs.NotFound, "service %s has no output here: %w", name, err)
	}
	defer changes.Close()
	root, err := os.OpenRoot(dir)
	if err != nil {
		return errs.New(errs.NotFound, "open the output of service %s: %w", name, err)
	}
	defer root.Close()
	var tails []*tail
	for _, s := range wanted {
		t, err := openTail(root, s, opts)
		if err != nil {
			return err
		}
		defer t.file.Close()
		if opts.Pieces { // an empty piece tells the reader the starting offset
			t.pieces = true
			if err := workerapi.WritePiece(w, workerapi.Piece{Stream: s, At: t.at}); err != nil {
				return err
			}
		}
		tails = append(tails, t)
	}
	if err := copyAll(tails, w); err != nil || !opts.Follow {
		return err
	}
	return followLogs(ctx, exit, changes, tails, w)
}

func followLogs(ctx context.Context, exit <-chan struct{}, changes *os.File, tails []*tail, w io.Writer) error {
	if exit == nil {
		return copyAll(tails, w)
	}
	written := make(chan struct{})
	go func() { // ends when changes is closed
		defer close(written)
		b := make([]byte, 4096)
		for {
			if _, err := changes.Read(b); err != nil {
				return
			}
			select {
			case written <- struct{}{}:
			case <-ctx.Done():
				return
			}
		}
	}()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-exit:
			return copyAll(tails, w)
		case _, ok := <-written:
			if !ok {
				return nil
			}
			if err := copyAll(tails, w); err != nil {
				return err
			}
		}
	}
}

// watchDir returns an inotify descriptor that becomes readable when a file in dir is written.
func watchDir(dir string) (*os.File, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, err
	}
	if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_MODIFY); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "inotify"), nil
}

// tail is one stream and how far it has been copied.
type tail struct {
	stream string
	file   *os.File
	at     int64
	pieces bool // the reader wants workerapi.Piece framing
}

// copyTo copies the stream's new output. It restarts after a truncation and skips what was trimmed.
func (t *tail) copyTo(w io.Writer) error {
	info, err := t.file.Stat()
	if err != nil {
		return err
	}
	if info.Size() < t.at {
		t.at = 0
	}
	if info.Size() == t.at {
		return nil
	}
	if data, err := unix.Seek(int(t.file.Fd()), t.at, unix.SEEK_DATA); err == nil && data > t.at {
		first, err := oldest(t.file)
		if err != nil {
			return err
		}
		t.at = max(t.at, first)
	}
	if t.pieces {
		w = placing{t, w}
	}
	n, err := io.Copy(w, io.NewSectionReader(t.file, t.at, info.Size()-t.at))
	if !t.pieces {
		t.at += n
	}
	return err
}

// placing writes a tail's output as pieces.
type placing struct {
	*tail
	to io.Writer
}

func (p placing) Write(b []byte) (int, error) {
	if err := workerapi.WritePiece(p.to, workerapi.Piece{Stream: p.stream, At: p.at, Data: b}); err != nil {
		return 0, err
	}
	p.at += int64(len(b))
	return len(b), nil
}

// openOutput opens a stream's file. The tree's user owns the directory and may have put a link or pipe there, so it
// opens only regular files inside root and never blocks.
func openOutput(root *os.Root, stream string, flags int) (*os.File, error) {
	f, err := root.OpenFile(stream, flags|unix.O_NONBLOCK, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.NotFound, "open the output: %w", err)
	}
	if err != nil {
		return nil, errs.New(errs.Refused, "cannot open the output file %s in %s: %w", stream, root.Name(), err)
	}
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		f.Close()
		return nil, errs.New(errs.Refused, "the output %s in %s is not a regular file", stream, root.Name())
	}
	return f, nil
}

func openTail(root *os.Root, stream string, opts workerapi.LogOptions) (*tail, error) {
	f, err := openOutput(root, stream, os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	at, err := begin(root, f, stream, opts)
	if err != nil {
		f.Close()
		return nil, err
	}
	return &tail{stream: stream, file: f, at: at}, nil
}

// begin returns the offset of the first output that opts selects.
func begin(root *os.Root, f *os.File, stream string, opts workerapi.LogOptions) (int64, error) {
	if from, ok := opts.From[stream]; ok {
		info, err := f.Stat()
		if err != nil {
			return 0, err
		}
		return max(0, min(from, info.Size())), nil
	}
	first, err := oldest(f)
	if err != nil {
		return 0, err
	}
	at, err := lastLines(f, first, opts.Tail)
	if err != nil || opts.Since.IsZero() {
		return at, err
	}
	since, err := writtenBy(root, f, stream, opts.Since)
	return max(at, since), err
}

// copyAll copies each stream's new output.
func copyAll(tails []*tail, w io.Writer) error {
	for _, t := range tails {
		if err := t.copyTo(w); err != nil {
			return err
		}
	}
	return nil
}

// lastLines returns the offset of a file's last n lines, but at least first. An n of 0 selects all lines.
func lastLines(f *os.File, first int64, n int) (int64, error) {
	info, err := f.Stat()
	if err != nil || n <= 0 {
		return first, err
	}
	end := info.Size()
	buf := make([]byte, 32<<10)
	for end > first {
		from := max(first, end-int64(len(buf)))
		b := buf[:end-from]
		if _, err := f.ReadAt(b, from); err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}
		for i := len(b) - 1; i >= 0; i-- {
			// The newline that ends the file ends the last line; it does not begin another.
			if b[i] == '\n' && from+int64(i) != info.Size()-1 {
				if n--; n == 0 {
					return from + int64(i) + 1, nil
				}
			}
		}
		end = from
	}
	return first, nil
}
