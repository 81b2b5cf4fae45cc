package moves

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// TestCopyingLeavesTheProcessorsToOthers moves a tree whose copying may use a tenth of the processors, with a low priority, and looks at what the
// kernel says that the source's worker has used: processor time, whatever the machine does beside it.
func TestCopyingLeavesTheProcessorsToOthers(t *testing.T) {
	const percent, nice = 10, 7
	g := newGround(t, cluster.Options{Args: []string{"--copy-cpu", strconv.Itoa(percent), "--copy-nice", strconv.Itoa(nice)}}).remember(t)
	s := g.start(t, "heavy", "alpha", 0, heavy)
	source := g.Alpha
	var first, last spent
	low := false
	m, err := g.Migrate(t.Context(), func(m api.Migration) {
		if m.Phase != migration.Copying || m.Progress.PagesSent == 0 {
			return
		}
		if last = used(t, source); first.at.IsZero() {
			first = last
		}
		low = low || allNice(source, nice)
	}, s.name, "beta", "--downtime", "5s", "--compression", "zstd", "--max-rounds", "4")
	if err != nil {
		t.Fatal(err)
	}
	took := last.at.Sub(first.at)
	share := float64(last.cpu-first.cpu) / float64(took) / float64(runtime.NumCPU()) * 100
	t.Logf("copied for %s with %.1f %% of the processors; blackout %s, predicted %s", took, share, m.Downtime.Measured, m.Downtime.Predicted)
	if took < time.Second {
		t.Errorf("it was copied in %s, which says nothing", took)
	}
	if share > 1.4*percent { // clock ticks are 10 ms
		t.Errorf("%.1f %% of the processors were used, %d %% were allowed", share, percent)
	}
	if !low {
		t.Error("the priority was not low while it was copied")
	}
	hosttest.Eventually(t, "the priority is as before", func() bool { return allNice(source, 0) })
	s.lives(t, "beta")
	s.end(t)
	g.nothingLeft(t, 0)
}

// spent is the processor time that a daemon has used until then.
type spent struct {
	at  time.Time
	cpu time.Duration
}

func used(t *testing.T, m *cluster.Member) spent {
	t.Helper()
	f, err := stat(m.Path(fmt.Sprintf("/proc/%d", m.Daemon.Pid)))
	if err != nil {
		t.Fatal(err)
	}
	const tick = 10 * time.Millisecond // sysconf(_SC_CLK_TCK)
	user, err1 := strconv.Atoi(f[11])  // proc_pid_stat(5), from the third field on
	system, err2 := strconv.Atoi(f[12])
	if err1 != nil || err2 != nil {
		t.Fatal(err1, err2)
	}
	return spent{time.Now(), time.Duration(user+system) * tick}
}

// allNice reports whether all threads of a daemon have that nice value. One that starts a process differs for a moment.
func allNice(m *cluster.Member, nice int) bool {
	all, _ := filepath.Glob(m.Path(fmt.Sprintf("/proc/%d/task/*", m.Daemon.Pid)))
	for _, thread := range all {
		if f, err := stat(thread); err != nil || f[16] != strconv.Itoa(nice) {
			return false
		}
	}
	return len(all) > 0
}

// stat returns the fields of the stat file in a directory of /proc, from the third on.
func stat(dir string) ([]string, error) {
	text, err := os.ReadFile(filepath.Join(dir, "stat"))
	return strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:])), err
}
