package keeper

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// Bounds of the kept logs, which are in memory.
const (
	failedLogSize  = 256 << 10 // of each, from its end
	mostFailedLogs = 64
)

// keepLog copies CRIU's log out of the images of a dump or restore that has failed with cause, and returns an error that
// says where it is. The log of a call that was given up says nothing new, and replaces none.
func (c *Client) keepLog(cause error, images *os.File, name string) error {
	if c.FailedLog == "" || errors.Is(cause, context.Canceled) || errs.KindOf(cause) == errs.Aborted {
		return cause
	}
	if copyEnd(osfile.Path(images, name), c.FailedLog) != nil { // CRIU may not have begun
		return cause
	}
	dropOldest(filepath.Dir(c.FailedLog))
	if !strings.Contains(cause.Error(), "CRIU") { // drover has refused, and said why
		return cause
	}
	host, _ := os.Hostname()
	return errs.New(errs.KindOf(cause), "%w; CRIU's log is %s on %s", cause, c.FailedLog, cmp.Or(host, "that host"))
}

// copyEnd replaces the file to with the end of the file from. Only root may read it: it has the tree's paths and addresses.
func copyEnd(from, to string) error {
	f, err := osfile.OpenPlain(from, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	end, err := io.ReadAll(io.NewSectionReader(f, max(0, st.Size()-failedLogSize), failedLogSize))
	if err = errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o700)); err != nil {
		return err
	}
	return os.WriteFile(to, end, 0o600)
}

// dropOldest bounds the number of logs. A host on which a restore has failed may never hear of that workload again.
func dropOldest(dir string) {
	entries, _ := os.ReadDir(dir) // the next failure tries again
	var logs []fs.FileInfo
	for _, e := range entries {
		if info, err := e.Info(); err == nil {
			logs = append(logs, info)
		}
	}
	slices.SortFunc(logs, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	for _, old := range logs[min(len(logs), mostFailedLogs):] {
		_ = os.Remove(filepath.Join(dir, old.Name()))
	}
}
