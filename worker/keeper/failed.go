package keeper

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// Limits on the kept logs of failed dumps and restores. The logs are in the run directory, and so take up memory.
const (
	failedLogSize = 256 << 10 // bytes kept from the end of each log
	maxFailedLogs = 64
)

// keepLog copies CRIU's log from the image directory of a failed dump or restore to c.FailedLog. It returns cause, with
// the log's path added. The log of a cancelled or aborted call says nothing new, so the error does not name it, and it
// replaces an earlier log only if the call has hung for long enough to add its stacks.
func (c *Client) keepLog(cause error, images *os.File, name string) error {
	log, err := readEnd(osfile.Path(images, name)) // CRIU may not have begun
	cancelled := errors.Is(cause, context.Canceled) || errs.KindOf(cause) == errs.Aborted
	if err != nil || c.FailedLog == "" || cancelled && !bytes.Contains(log, []byte(proc.StacksHeading)) {
		return cause
	}
	// Only root may read the copy, because it contains the tree's paths and addresses.
	if os.MkdirAll(filepath.Dir(c.FailedLog), 0o700) != nil || os.WriteFile(c.FailedLog, log, 0o600) != nil {
		return cause
	}
	dropOldest(filepath.Dir(c.FailedLog))
	if cancelled {
		return cause
	}
	host, _ := os.Hostname()
	return errs.New(errs.KindOf(cause), "%w; CRIU's log is %s on %s", cause, c.FailedLog, cmp.Or(host, "that host"))
}

// readEnd returns the last failedLogSize bytes of a log.
func readEnd(path string) ([]byte, error) {
	f, err := osfile.OpenPlain(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(f, max(0, st.Size()-failedLogSize), failedLogSize))
}

// dropOldest removes all but the newest maxFailedLogs logs in dir. The limit is needed because a host on which a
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
	for _, old := range logs[min(len(logs), maxFailedLogs):] {
		_ = os.Remove(filepath.Join(dir, old.Name()))
	}
}
