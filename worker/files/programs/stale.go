package programs

import (
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"drover/internal/linux/proc"
	"drover/worker/host/mounts"
)

// maxStale is how many files Stale names.
const maxStale = 10

var library = regexp.MustCompile(`\.so(\.[0-9.]+)?$`)

// Stale returns the names of the programs and libraries that a tree maps and that a new start would not: its host has
// replaced them, or they have come along as copies. It adds the scripts and Java archives that were changed after
// they had been started. They are sorted, and the last is "…" if there are more.
func (t Tree) Stale() []string {
	var bound map[string]string
	if table, err := mounts.Of(strconv.Itoa(t.Pid)); err == nil {
		bound = Bound(table)
	}
	names, checked := map[string]bool{}, map[string]bool{}
	for _, pid := range t.Pids {
		_ = proc.EachMapping(pid, func(m proc.Mapping) { // a process that has ended maps nothing
			if m.Inode == 0 || checked[m.Path] || !m.Executable() && !codeNames.MatchString(strings.TrimSuffix(m.Path, " (deleted)")) {
				return
			}
			checked[strings.Clone(m.Path)] = true
			if name := staleName(m.Path, bound, func(file string) bool { return t.has(file, bound) }); name != "" {
				names[strings.Clone(name)] = true
			}
		})
		for _, name := range t.changedScripts(pid) {
			names[name] = true
		}
	}
	all := slices.Sorted(maps.Keys(names))
	if len(all) > maxStale {
		all = append(all[:maxStale], "…")
	}
	return all
}

// has reports whether a new start of the tree would find a file at a path.
func (t Tree) has(file string, bound map[string]string) bool {
	root := proc.Path(t.Pid, "root")
	if bound[file] != "" { // look beneath the copy
		root = t.Spec.Rootfs
	}
	info, err := os.Stat(root + file)
	return err == nil && info.Size() > 0 // else it is a stub
}

// staleName returns the name of a mapped file if it is stale, and otherwise "". bound has the paths that copies cover.
func staleName(file string, bound map[string]string, exists func(string) bool) string {
	file, deleted := strings.CutSuffix(file, " (deleted)")
	switch {
	case isCopy(file):
		_, name, _ := strings.Cut(path.Base(file), "-")
		return name
	case file == Detached:
		return "(unnamed)"
	case !deleted && bound[file] == "":
		return ""
	}
	// A library's next version may have another name. Any other file without a successor is the tree's own, such as code
	// that it has unpacked, and a restart would bring nothing newer.
	if exists(file) || codeDirs.MatchString(file) && (deleted || library.MatchString(file)) {
		return path.Base(file)
	}
	return ""
}

const (
	// A tree is checked for stale files every staleEvery. After a slow check the interval is staleShare times the
	// check's duration, but at most staleWithin.
	staleEvery  = 10 * time.Second
	staleShare  = 1000
	staleWithin = 5 * time.Minute
)

// StaleGauge remembers what Stale has returned for a workload's present tree. The zero value is ready to use.
type StaleGauge struct {
	mu    sync.Mutex
	of    time.Time // the start time of the tree that files belongs to
	files []string
	next  time.Time
	busy  bool
}

// Read returns the last result for the tree with the given start time. It starts a new check in the background if one
// is due and calm is set. calm is false during a move.
func (g *StaleGauge) Read(t Tree, started time.Time, calm bool) []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.of.Equal(started) {
		g.of, g.files, g.next = started, nil, time.Time{}
	}
	if calm && !g.busy && !time.Now().Before(g.next) {
		g.busy = true
		go func() {
			g.Measure(t, started)
			g.mu.Lock()
			defer g.mu.Unlock()
			g.busy = false
		}()
	}
	return g.files
}

// Measure calls Stale now and returns the result. It also remembers the result, if the gauge is for the tree with this
// start time.
func (g *StaleGauge) Measure(t Tree, started time.Time) []string {
	begun := time.Now()
	files := t.Stale()
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.of.Equal(started) {
		g.files, g.next = files, time.Now().Add(min(max(staleEvery, staleShare*time.Since(begun)), staleWithin))
	}
	return files
}
