package year

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/wait"
	"drover/testenv/rootfs"
	"drover/testenv/year/script"
)

// trace notes and counts what happens in a run. It is safe for concurrent use.
type trace struct {
	mu     sync.Mutex
	text   strings.Builder
	counts map[string]int
}

const clock = "15:04:05.000"

func (t *trace) note(format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	said := strings.ReplaceAll(strings.TrimSpace(fmt.Sprintf(format, args...)), "\n", "\n\t\t")
	fmt.Fprintln(&t.text, time.Now().Format(clock), said)
}

func (t *trace) count(what string, n int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[what] += n
}

func (t *trace) counted() map[string]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.counts)
}

func (t *trace) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}

// tell prints the trace of the last round, and keeps all of it in files, with the daemons' logs and goroutines. A fault
// of the year may not happen again.
func (w *world) tell(played script.Script) {
	wait.Sleep(w.t.Context(), *linger)
	files := map[string]string{"script": played.String(), "trace": w.trace.String()}
	for _, m := range w.machines {
		m.read(func() {
			log, _ := os.ReadFile(m.Path(daemonLog))
			files[m.Name+".log"], files[m.Name+".journal"] = string(log), m.Journal()
			m.dumpStacks()
			longer, _ := os.ReadFile(m.Path(daemonLog))
			files[m.Name+".goroutines"] = strings.TrimPrefix(string(longer), string(log))
		})
	}
	w.t.Log(files["trace"][max(0, strings.LastIndex(files["trace"], "=== round")):])
	bed, err := rootfs.Testbed()
	dir := filepath.Join(cmp.Or(*keep, filepath.Join(bed, "logs")), w.bed.ID)
	err = errors.Join(err, os.MkdirAll(dir, 0o755))
	for name, text := range files {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	if err != nil {
		w.t.Error(err)
	}
	w.t.Logf("%s has the trace and the logs of: %v", dir, w.breach())
}

// dumpStacks ends a daemon so that its log says what each goroutine waits for.
func (m *machine) dumpStacks() {
	for _, pid := range m.daemons() {
		unix.Kill(pid, unix.SIGQUIT)
		for range 100 {
			if unix.Kill(pid, 0) != nil {
				break
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
}
