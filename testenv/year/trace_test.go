package year

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/wait"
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

// tell prints the trace of the last round, the end of the daemons' logs and their goroutines, or keeps all in files.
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
	if *keep == "" {
		w.t.Log(files["trace"][max(0, strings.LastIndex(files["trace"], "=== round")):])
		for _, m := range w.machines {
			log := files[m.Name+".log"]
			w.t.Logf("--- the log of %s ends so:\n%s", m.Name, log[max(0, len(log)-6000):])
			w.t.Logf("--- the goroutines of %s:\n%s", m.Name, files[m.Name+".goroutines"])
		}
	} else {
		dir := filepath.Join(*keep, w.bed.ID)
		w.must(os.MkdirAll(dir, 0o755))
		for name, text := range files {
			w.must(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
		}
		w.t.Logf("%s has the trace and the logs of: %v", dir, w.breach())
	}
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
