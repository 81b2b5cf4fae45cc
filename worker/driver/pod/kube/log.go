package kube

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"drover/internal/errs"
	"drover/worker/driver/container/manager"
)

// containerd appends the output of a pod's container to N.log, where N counts its restarts, and the kubelet renames
// that when it is full. `kubectl logs` shows only that file. Its lines go with the container's records, and the last
// ones with CRIU's images.

// maxLog is how many bytes of a log move at once. It is the kubelet's default size.
const maxLog = 10 << 20

// logMark says how far a log has been sent.
type logMark struct {
	Inode uint64
	End   int64
}

func logMarkFile(c manager.Container) string { return filepath.Join(c.Home, "logged.json") }

// podLog returns the file that gets the container's output.
func podLog(c manager.Container) string {
	entries, _ := os.ReadDir(c.Pod.Logs) // then opening the file fails
	last := 0
	for _, e := range entries {
		if n, err := strconv.Atoi(strings.TrimSuffix(e.Name(), ".log")); err == nil {
			last = max(last, n)
		}
	}
	return filepath.Join(c.Pod.Logs, strconv.Itoa(last)+".log")
}

// linesOf returns the whole lines of a log that follow a mark, and the next mark. A mark of another file counts as none.
func linesOf(path string, after logMark) ([]byte, logMark, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, after, errs.Except(err, fs.ErrNotExist) // it is being rotated
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, after, err
	}
	if inode := info.Sys().(*syscall.Stat_t).Ino; inode != after.Inode {
		after = logMark{Inode: inode}
	}
	from := max(after.End, info.Size()-maxLog)
	b, err := io.ReadAll(io.NewSectionReader(f, from, max(0, info.Size()-from)))
	b = b[:bytes.LastIndexByte(b, '\n')+1]
	next := logMark{after.Inode, from + int64(len(b))}
	if from > after.End {
		_, b, _ = bytes.Cut(b, []byte("\n"))
	}
	return b, next, err
}

// logSoFar returns the container's log, and notes its end for LastLog.
func logSoFar(c manager.Container) ([]byte, error) {
	lines, mark, err := linesOf(podLog(c), logMark{})
	text, _ := json.Marshal(mark) // numbers cannot fail
	return lines, errors.Join(err, os.MkdirAll(c.Home, 0o700), os.WriteFile(logMarkFile(c), text, 0o600))
}

// LastLog returns the lines that a container of a pod has written since its Export.
func LastLog(c manager.Container) (lines []byte, err error) {
	var mark logMark
	text, err := os.ReadFile(logMarkFile(c))
	if err := cmp.Or(err, json.Unmarshal(text, &mark)); err != nil {
		return nil, err
	}
	current := podLog(c)
	rotated, _ := filepath.Glob(current + ".*[0-9]") // the names of pods have no such signs
	for _, path := range rotated {
		if info, err := os.Stat(path); err == nil && info.Sys().(*syscall.Stat_t).Ino == mark.Inode {
			lines, _, _ = linesOf(path, mark) // the kubelet may be packing it
		}
	}
	more, _, err := linesOf(current, mark)
	return append(lines, more...), err
}

// AppendLog adds lines to the log of a container of a pod.
func AppendLog(c manager.Container, lines []byte) error {
	f, err := os.OpenFile(podLog(c), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	_, err = f.Write(lines)
	return errors.Join(err, f.Close())
}

// AwaitLog implements manager.Mover.
func (kubeManager) AwaitLog(ctx context.Context, c manager.Container) {
	manager.AwaitLog(ctx, c, func() int { return manager.ListenerOf(manager.ContainerdSocket) })
}
