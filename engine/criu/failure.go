package criu

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// maxLog limits how much of a log is read, from its end, where the cause of a failure is.
const maxLog = 1 << 20

// failure builds the error for an operation that CRIU did not finish. It takes the cause from CRIU's log if possible,
// and otherwise from its response.
func failure(what string, images *os.File, logFile string, resp *rpc.CriuResp, err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return errs.New(errs.Timeout, "%s: CRIU did not finish: %w", what, err).
			WithNext("check that the disk it uses responds, and try again; the service was not changed")
	}
	if errors.Is(err, context.Canceled) {
		return errs.New(errs.Aborted, "%s: cancelled: %w", what, err)
	}
	log := readTail(osfile.Path(images, logFile))
	c := Explain(log)
	if c == nil && full(images) { // the log could not be written to its end either
		c = Explain("Error (log): No space left on device")
	}
	if c != nil {
		return errs.New(c.Kind, "%s: %s%s: %w", what, c.Why, quoted(lastErrors(log)), c.Is).WithNext("%s", c.Next)
	}
	why := lastErrors(log)
	if why == "" {
		why = lastErrors("Error (): " + resp.GetCrErrmsg())
	}
	if err == nil && why == "" {
		why = fmt.Sprintf("errno %d with no error message", resp.GetCrErrno())
	}
	switch {
	case err == nil:
		return errs.New(errs.Failed, "%s: CRIU: %s", what, why).WithNext("%s", unexplained)
	case why == "":
		return errs.New(errs.Failed, "%s: CRIU: %w", what, err).WithNext("%s", unexplained)
	}
	return errs.New(errs.Failed, "%s: CRIU: %s: %w", what, why, err).WithNext("%s", unexplained)
}

func quoted(errors string) string {
	if errors == "" {
		return ""
	}
	return " (CRIU: " + errors + ")"
}

// unexplained is the advice for a failure that is not in the catalogue. It names no log: the images' is deleted with
// them, and only the caller can keep a copy.
const unexplained = "look at the service with `drover doctor SERVICE --to HOST`; if that finds nothing, search for these words at https://github.com/checkpoint-restore/criu/issues"

// full reports whether a directory's file system has no space left.
func full(dir *os.File) bool {
	var fs unix.Statfs_t
	return unix.Fstatfs(int(dir.Fd()), &fs) == nil && fs.Blocks > 0 && fs.Bavail == 0
}

// readTail reads the end of a file, at most maxLog bytes; "" if there is none.
func readTail(path string) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	if st, err := f.Stat(); err == nil && st.Size() > maxLog {
		_, _ = f.Seek(st.Size()-maxLog, io.SeekStart)
	}
	var b bytes.Buffer
	_, _ = io.Copy(&b, io.LimitReader(f, maxLog)) // what was read of it is better than nothing
	return b.String()
}

// maxErrors is how many errors of a log a message quotes. The first says what failed, and the others add context.
const maxErrors = 3

// lastErrors returns the log's last errors, at most maxErrors, without CRIU's time stamps and source locations. It
// skips those that only follow from an earlier error.
func lastErrors(log string) string {
	var last []string
	for line := range strings.Lines(log) {
		_, text, ok := strings.Cut(line, "Error (")
		if !ok {
			continue
		}
		if _, t, ok := strings.Cut(text, "): "); ok {
			text = strings.TrimSpace(t)
		}
		if !isConsequence(text) {
			last = append(last, text)
		}
	}
	return strings.Join(last[max(0, len(last)-maxErrors):], "; ")
}

// isConsequence reports whether an error line only repeats that something failed earlier.
func isConsequence(text string) bool {
	for _, s := range []string{"Dumping FAILED", "Restoring FAILED", "RLIMIT_NOFILE for self", "exited, status=", "killed by signal", "Can't wait or bad status"} {
		if strings.Contains(text, s) {
			return true
		}
	}
	return false
}

var (
	runIDLine   = regexp.MustCompile(`CRIU run id = ([0-9a-f-]{36})`) // it names what a dump leaves outside the tree
	versionLine = regexp.MustCompile(`Version: (\d+\.\d+)`)
)

// inLogHead returns what the group of a pattern matches last in the first lines of a dump's log, or "". Those are there
// once for the process and once for the request.
func inLogHead(images *os.File, line *regexp.Regexp) string {
	f, err := os.Open(osfile.Path(images, dumpLog))
	if err != nil {
		return ""
	}
	defer f.Close()
	head := make([]byte, 16<<10)
	n, _ := io.ReadFull(f, head)
	all := line.FindAllSubmatch(head[:n], -1)
	if len(all) == 0 {
		return ""
	}
	return string(all[len(all)-1][1])
}
