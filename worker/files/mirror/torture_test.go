package mirror

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

var (
	stops      = flag.Int("stops", 3, "how often TestNoChangeIsMissed stops the writer on each file system")
	places     = flag.String("on", "", "directories, separated by commas, in which TestNoChangeIsMissed works too: XFS, btrfs …")
	withEvents = flag.Bool("events", false, "use the page cache's events in the directories of -on")
	seed       = flag.Int64("seed", 1, "of the first writer")
)

func TestMain(m *testing.M) {
	if how := os.Getenv(tortureVariable); how != "" {
		if err := torture(how); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// TestNoChangeIsMissed has programs write to files in every way there is, makes passes meanwhile, stops the programs,
// makes the last two, and compares every byte. Then the programs go on.
//
// The file systems are in memory, so that no program waits for a disk that others keep busy; -on adds disks.
func TestNoChangeIsMissed(t *testing.T) {
	const watched, byEvents = "tmpfs that is watched", " by events"
	memory, disk := t.TempDir(), t.TempDir()
	mount(t, "-t", "tmpfs", "-o", "size=1g", "drover-test", memory)
	makeDisk(t, memory+"/disk", 640<<20)
	mount(t, "-t", "ext4", "-o", "loop", memory+"/disk", disk)
	on := map[string]string{"tmpfs": memory + "/files", watched: memory + "/watched", "ext4": disk + "/files", "overlay": disk + "/merged"}
	on["ext4"+byEvents] = disk + "/events"
	lower, upper, work := disk+"/lower", disk+"/upper", disk+"/work"
	for _, dir := range []string{on["tmpfs"], on[watched], on["ext4"], on["ext4"+byEvents], on["overlay"], lower, upper, work} {
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for i := range tortured { // so that files are copied up while they are written
		if err := os.WriteFile(filepath.Join(lower, fileName(i)), bytes.Repeat([]byte("lower"), 50000), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	mount(t, "-t", "overlay", "-o", "lowerdir="+lower+",upperdir="+upper+",workdir="+work, "drover-test", on["overlay"])
	const layer = "layer" + byEvents
	newPair(t, disk, "").sh("mkdir layer layer.work")
	on[layer] = overlayOn(t, disk, "layer")
	for dir := range strings.SplitSeq(*places, ",") {
		if dir != "" {
			own, err := os.MkdirTemp(dir, "torture-")
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { os.RemoveAll(own) })
			if *withEvents {
				dir += byEvents
			}
			on[filepath.Base(dir)] = own
		}
	}
	for name, dir := range on {
		t.Run(name, func(t *testing.T) {
			to := disk + "/copy"
			if err := os.Mkdir(to, 0o700); err != nil {
				t.Fatal(err)
			}
			defer os.RemoveAll(to)
			p := newPair(t, dir, to)
			if name == layer { // a container's paths begin at its overlay, the writer's do not
				p.from, p.upper = disk+"/layer", t.TempDir()
				p.sh("mkdir -p " + p.upper + filepath.Dir(dir) + "; ln -s $PWD " + p.upper + dir)
			}
			if name == watched {
				p.watched()
			}
			if strings.HasSuffix(name, byEvents) {
				p.source.least, p.mustFollow = thresholds{directory: 4}, true
			}
			w := startTorture(t, dir, *seed)
			for stop := range *stops {
				for range 1 + stop%3 {
					p.pids = w.pids(t)
					p.pass(Running)
					w.work(t)
				}
				w.stop(t)
				p.pids = w.pids(t)
				p.pass(Still)
				p.pass(Again)
				p.equal(fmt.Sprintf("stop %d", stop))
				if t.Failed() {
					return
				}
				w.signal(t, unix.SIGCONT)
			}
			w.end(t)
		})
	}
}

// makeDisk makes an empty ext4 file system in a file.
func makeDisk(t *testing.T, file string, size int64) {
	t.Helper()
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Truncate(file, size)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs.ext4", "-q", file).CombinedOutput(); err != nil {
		t.Fatalf("mkfs.ext4: %v: %s", err, out)
	}
}

// mount calls mount(8). The last argument is where.
func mount(t *testing.T, args ...string) {
	t.Helper()
	if out, err := exec.Command("mount", args...).CombinedOutput(); err != nil {
		t.Fatalf("mount %s: %v: %s", args, err, out)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(args[len(args)-1], unix.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
}

// tortures is a group of processes that write.
type tortures struct {
	cmd  *exec.Cmd
	laps io.Reader // a byte for each time that it has made all kinds of changes
	said bytes.Buffer
}

func startTorture(t *testing.T, dir string, seed int64) *tortures {
	t.Helper()
	w := &tortures{cmd: exec.Command("/proc/self/exe")}
	w.cmd.Env = append(os.Environ(), fmt.Sprintf("%s=all %d", tortureVariable, seed))
	w.cmd.Dir, w.cmd.Stderr = dir, &w.said
	w.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: unix.SIGKILL}
	var err error
	if w.laps, err = w.cmd.StdoutPipe(); err == nil {
		err = w.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = unix.Kill(-w.cmd.Process.Pid, unix.SIGKILL)
		_ = w.cmd.Wait()
	})
	w.work(t)
	return w
}

// work returns when the writer has made all kinds of changes since the last call.
func (w *tortures) work(t *testing.T) {
	t.Helper()
	if _, err := w.laps.Read(make([]byte, 64<<10)); err != nil {
		t.Fatalf("the writer has ended: %v: %s", err, w.said.String())
	}
}

func (w *tortures) signal(t *testing.T, s unix.Signal) {
	t.Helper()
	if err := unix.Kill(-w.cmd.Process.Pid, s); err != nil {
		t.Fatalf("the writer has ended: %v: %s", err, w.said.String())
	}
}

// end has the writer say what it has done.
func (w *tortures) end(t *testing.T) {
	t.Helper()
	if err := unix.Kill(w.cmd.Process.Pid, unix.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := w.cmd.Wait(); err != nil {
		t.Fatalf("the writer: %v: %s", err, w.said.String())
	}
	t.Log(w.said.String())
}

// stop returns when no thread of the group runs. The first process stops before the others: while it starts one, it waits
// (vfork) until that one executes its program, and would wait for ever if both were stopped at once.
func (w *tortures) stop(t *testing.T) {
	t.Helper()
	first := w.cmd.Process.Pid
	if err := unix.Kill(first, unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	stopped(t, func() []int { return []int{first} })
	w.signal(t, unix.SIGSTOP)
	stopped(t, func() []int { return w.pids(t) })
}

// stopped returns when no thread of these processes runs.
func stopped(t *testing.T, pids func() []int) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) { //nolint:forbidigo // a condition: no thread runs
		runs := ""
		for _, pid := range pids() {
			tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
			for _, task := range tasks {
				if s := statOf(task); len(s) > 0 && s[0] != "T" && s[0] != "Z" && s[0] != "X" {
					runs = task + " " + s[0]
				}
			}
		}
		if runs == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s after SIGSTOP", runs)
		}
	}
}

// statOf returns the fields of a stat file from the state on.
func statOf(path string) []string {
	b, _ := os.ReadFile(path)
	return strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
}

func (w *tortures) pids(t *testing.T) (all []int) {
	t.Helper()
	entries, err := os.ReadDir("/proc")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			if s := statOf("/proc/" + e.Name() + "/stat"); len(s) > 2 && s[2] == strconv.Itoa(w.cmd.Process.Pid) {
				all = append(all, pid)
			}
		}
	}
	return all
}
