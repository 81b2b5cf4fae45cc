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

// Limits on the kept logs of failed dumps and restores. The logs are in the run directory, and so take up memory.
const (
	failedLogSize  = 256 << 10 // bytes kept from the end of each log
	mostFailedLogs = 64
)

// keepLog copies CRIU's log from the image directory of a failed dump or restore to c.FailedLog. It returns cause, with
// the log's path added if cause mentions CRIU. The log of a cancelled or aborted call says nothing new, so it does not
// replace an earlier log.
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

// copyEnd copies the last failedLogSize bytes of a log, replacing the destination. Only root may read the copy, because
// it contains the tree's paths and addresses.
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

// dropOldest removes all but the newest mostFailedLogs logs in dir. The limit is needed because a host on which a
// restore has failed may never hear of the workload again.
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
