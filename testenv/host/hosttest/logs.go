package hosttest

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/testenv/host"
	"drover/testenv/rootfs"
)

// told are the folders with a host's logs, and how much of the end of each log is told, in bytes: of a daemon some
// hundred lines, of CRIU's wordy ones the last few.
var told = []struct {
	top  string
	tail int64
}{
	{"/var/log", 64 << 10},
	{"/run/drover", 4 << 10},
}

// TellIfFailed prints what all hosts are doing if the test fails, or is about to reach the time limit of its binary: their
// threads, the end of the daemon, keeper and CRIU logs, and the daemons' goroutines. That ends the daemons. It also says
// how long the machine has stalled. Call it after registering the bed's cleanup and before the test's own.
func TellIfFailed(t testing.TB, bed *host.Bed) {
	machine := watchStalls(t.Context())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(machine.String() + evidence(bed))
		}
	})
	timed, ok := t.(interface{ Deadline() (time.Time, bool) })
	if !ok {
		return
	}
	deadline, ok := timed.Deadline()
	if !ok {
		return
	}
	told := make(chan struct{})
	late := time.AfterFunc(max(time.Until(deadline)-tellWithin, time.Until(deadline)*3/4), func() {
		defer close(told)
		fmt.Printf("    --- about to time out: %s\n%s\n", t.Name(), machine.String()+evidence(bed)) // the panic at the limit runs no cleanup
	})
	t.Cleanup(func() {
		if !late.Stop() {
			<-told
		}
	})
}

// tellWithin is how long before the time limit the evidence is collected.
const tellWithin = 45 * time.Second

// evidence collects what TellIfFailed prints, in the order in which looking changes the hosts.
func evidence(bed *host.Bed) string {
	up := slices.DeleteFunc(slices.Clone(bed.Hosts()), func(h *host.Host) bool { return !h.Up() })
	var doing strings.Builder
	for _, h := range up {
		fmt.Fprintf(&doing, "--- %s: the threads\n%s", h.Name, threads(h))
	}
	logged := logs(bed)
	for _, h := range up {
		doing.WriteString(goroutines(h))
	}
	return logged + doing.String()
}

// logs is the end of every log on all hosts. A host that is down has only those on its disk.
func logs(bed *host.Bed) string {
	var crashes, b strings.Builder
	for _, h := range bed.Hosts() {
		root := h.Path("/")
		if !h.Up() {
			fmt.Fprintf(&b, "--- %s is down\n", h.Name)
			root = diskOf(bed, h)
		}
		if h.Options.Systemd {
			fmt.Fprintf(&b, "--- %s: the journal\n%s", h.Name, journal(bed, h))
		}
		for _, f := range told {
			for _, file := range logsBelow(filepath.Join(root, f.top)) {
				inside := strings.TrimPrefix(file, root)
				if crash := crashIn(endOf(file, crashTail)); crash != "" {
					fmt.Fprintf(&crashes, "--- %s:%s has a crash\n%s\n", h.Name, inside, crash)
				}
				fmt.Fprintf(&b, "--- %s:%s\n%s\n", h.Name, inside, endOf(file, f.tail))
			}
		}
	}
	return crashes.String() + b.String()
}

// diskOf returns the folder with the files that a host has written.
func diskOf(bed *host.Bed, h *host.Host) string {
	testbed, _ := rootfs.Testbed() // the bed lies in it
	return filepath.Join(testbed, "beds", bed.ID, h.Name, "upper")
}

// journal returns the end of a host's journal, also of earlier boots. That of a host that is down is read on another one.
func journal(bed *host.Bed, h *host.Host) string {
	reader, argv := h, []string{"journalctl", "--lines=500", "--no-pager"}
	if !h.Up() {
		i := slices.IndexFunc(bed.Hosts(), func(other *host.Host) bool { return other.Up() })
		if i < 0 {
			return "no host is up that could read it\n"
		}
		copied := "/var/tmp/journal-of-" + h.Name
		reader, argv = bed.Hosts()[i], append(argv, "--merge", "--directory", copied)
		if err := os.CopyFS(reader.Path(copied), os.DirFS(filepath.Join(diskOf(bed, h), "var/log/journal"))); err != nil {
			return err.Error() + "\n"
		}
		defer os.RemoveAll(reader.Path(copied))
	}
	ctx, cancel := context.WithTimeout(context.Background(), tellWithin/3)
	defer cancel()
	text, err := reader.Run(ctx, argv...)
	if err != nil {
		return text + err.Error() + "\n"
	}
	return text
}

// crashTail is how many bytes at the end of a log are searched for a crash.
const crashTail = 4 << 20

// crashIn returns the first lines of a Go program's crash report, or "". The stacks after them fill a log's whole tail.
func crashIn(log string) string {
	return regexp.MustCompile(`(?m)^(panic: |fatal error: |unexpected fault address|SIG[A-Z]+: )(.*\n){1,40}`).FindString(log)
}

// logsBelow are the files of a directory and those below it that are logs by their names and not empty.
func logsBelow(top string) (files []string) {
	_ = filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		// What comes and goes meanwhile is not missed.
		if err == nil && d.Type().IsRegular() && (d.Name() == "log" || filepath.Ext(d.Name()) == ".log") {
			if info, err := d.Info(); err == nil && info.Size() > 0 {
				files = append(files, path)
			}
		}
		return nil
	})
	return files
}

// endOf is the end of a file, at most tail bytes, in whole lines.
func endOf(path string, tail int64) string {
	f, err := os.Open(path)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > tail {
		_, _ = f.Seek(-tail, io.SeekEnd)
	}
	text, err := io.ReadAll(io.LimitReader(f, tail))
	if err != nil {
		return err.Error()
	}
	if _, whole, ok := strings.Cut(string(text), "\n"); ok && int64(len(text)) == tail {
		return "…\n" + strings.TrimSpace(whole)
	}
	return strings.TrimSpace(string(text))
}
