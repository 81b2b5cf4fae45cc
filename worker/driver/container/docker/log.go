package docker

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/worker/driver/container/dockerapi"
	"drover/worker/driver/container/manager"
)

// dockerd opens a json-file log when it starts the container, and ignores what others add later. So the log is copied
// before the start. The lines that the source writes from then until the freeze are written to the container's streams, and
// get the time of the move.

const logSuffix = "-json.log"

// logFiles returns the files of the log in a directory, the oldest first: ID-json.log.2.gz, ID-json.log.1, ID-json.log.
func logFiles(dir string) []string {
	entries, _ := os.ReadDir(dir) // then there is no log
	var all []string
	for _, e := range entries {
		if _, ok := logAge(e.Name()); ok && e.Type().IsRegular() {
			all = append(all, filepath.Join(dir, e.Name()))
		}
	}
	slices.SortStableFunc(all, func(a, b string) int {
		ageA, _ := logAge(a)
		ageB, _ := logAge(b)
		return ageB - ageA
	})
	// While dockerd compresses a file, it exists with and without .gz.
	return slices.CompactFunc(all, func(a, b string) bool { return strings.TrimSuffix(a, ".gz") == strings.TrimSuffix(b, ".gz") })
}

// logAge returns how often a file of a log has been rotated.
func logAge(file string) (age int, isLog bool) {
	_, rest, isLog := strings.Cut(filepath.Base(file), logSuffix)
	if rest == "" {
		return 0, isLog
	}
	age, err := strconv.Atoi(strings.TrimSuffix(strings.TrimPrefix(rest, "."), ".gz"))
	return age, err == nil
}

// copyLogs copies a log and its older files into a new directory.
func copyLogs(log, to string) error {
	err := os.Mkdir(to, 0o700)
	for _, file := range logFiles(filepath.Dir(log)) {
		err = cmp.Or(err, copyFile(file, filepath.Join(to, filepath.Base(file))))
	}
	return err
}

func copyFile(from, to string) error {
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	return writeFrom(to, f)
}

// jsonLog remembers how much of the source's log, as received in the staging directory, was copied to the new
// container.
type jsonLog struct {
	staged, log string
	// head is the first line of the newest file that had one, which finds that file after a rotation. size is how much of
	// it was copied.
	head []byte
	size int64
	age  int // of that file's copy
}

// beginLog copies the log that is staged in a directory to a container that has not been started. log is that container's
// newest file, or "" if it has none.
func beginLog(staged, log string) (*jsonLog, error) {
	l := &jsonLog{staged: staged, log: log}
	if log == "" {
		return l, nil
	}
	for _, file := range logFiles(staged) {
		_, rest, _ := strings.Cut(filepath.Base(file), logSuffix)
		if err := copyFile(file, log+rest); err != nil {
			return nil, err
		}
		var head []byte
		size := int64(0)
		err := eachLine(file, func(line []byte) error {
			if size += int64(len(line)); head == nil {
				head = line
			}
			return nil
		})
		if err == nil && rest == "" {
			err = os.Truncate(log, size) // the last line may be unfinished
		}
		if err != nil {
			return nil, err
		}
		if head != nil {
			l.head, l.size = head, size
			l.age, _ = logAge(file)
		}
	}
	return l, nil
}

// openLog opens a file of a log, which may be compressed, at an offset.
func openLog(file string, at int64) (*bufio.Reader, io.Closer, error) {
	f, err := os.Open(file)
	if err != nil {
		return nil, nil, err
	}
	var in io.Reader = f
	if filepath.Ext(file) != ".gz" {
		_, err = f.Seek(at, io.SeekStart)
	} else if in, err = gzip.NewReader(f); err == nil {
		_, err = io.CopyN(io.Discard, in, at)
	}
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return bufio.NewReaderSize(in, 64<<10), f, nil
}

func eachLine(file string, f func([]byte) error) error { return eachLineFrom(file, 0, f) }

// eachLineFrom calls f with the whole lines of a file from an offset on. io.EOF from f ends that early.
func eachLineFrom(file string, at int64, f func([]byte) error) error {
	in, opened, err := openLog(file, at)
	if err != nil {
		return err
	}
	defer opened.Close()
	for err == nil {
		var line []byte
		if line, err = in.ReadBytes('\n'); err == nil {
			err = f(line)
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// firstLine returns nil if a file has no whole line, or cannot be read.
func firstLine(file string) (first []byte) {
	_ = eachLine(file, func(line []byte) error { first = line; return io.EOF })
	return first
}

// correctOlder makes the container's files before l.head equal to the staged ones in older. If the source has rotated its
// log during a round, beginLog has missed a file or got one twice, and dockerd reads nothing beyond a missing number.
func (l *jsonLog) correctOlder(older []string) (err error) {
	wanted := map[string]bool{}
	for i, file := range older {
		to := l.log + "." + strconv.Itoa(l.age+len(older)-i)
		if filepath.Ext(file) == ".gz" {
			to += ".gz"
		}
		if wanted[to] = true; !manager.Exists(to) || !bytes.Equal(firstLine(file), firstLine(to)) {
			err = cmp.Or(err, copyFile(file, to))
		}
	}
	for _, file := range logFiles(filepath.Dir(l.log)) {
		if age, _ := logAge(file); age > l.age && !wanted[file] {
			err = cmp.Or(err, os.Remove(file))
		}
	}
	return err
}

// replay writes the lines that have been staged since beginLog.
func (l *jsonLog) replay(stdout, stderr io.Writer) error {
	files, at := logFiles(l.staged), int64(0)
	for i, file := range slices.Backward(files) {
		if l.head != nil && bytes.Equal(firstLine(file), l.head) {
			if err := l.correctOlder(files[:i]); err != nil {
				return err
			}
			files, at = files[i:], l.size
			break
		}
	}
	streams := map[string]*bufio.Writer{"stdout": bufio.NewWriter(stdout), "stderr": bufio.NewWriter(stderr)}
	for _, file := range files {
		err := eachLineFrom(file, at, func(line []byte) (err error) {
			var entry struct{ Log, Stream string }
			if json.Unmarshal(line, &entry) == nil && streams[entry.Stream] != nil { // parseRecords skips a damaged line too
				_, err = streams[entry.Stream].WriteString(entry.Log)
			}
			return err
		})
		if at = 0; err != nil {
			return err
		}
	}
	return errors.Join(streams["stdout"].Flush(), streams["stderr"].Flush())
}

// AwaitLog implements manager.Mover.
func (dockerManager) AwaitLog(ctx context.Context, c manager.Container) {
	if c.Log != "" {
		manager.AwaitLog(ctx, c, dockerapi.Daemon)
	}
}
