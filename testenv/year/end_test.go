package year

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// footprint has figures such as "descriptors of alpha" after a round.
type footprint map[string]int64

// slack is by how much a figure may rise beyond twice what it was, by the first word of its name.
var slack = map[string]int64{"memory": 16 << 20, "descriptors": 0, "disk": 64 << 20}

var anonymous = regexp.MustCompile(`RssAnon:\s+(\d+) kB`)

func (w *world) measure() {
	f := footprint{}
	for _, m := range w.machines {
		for _, pid := range m.daemons() {
			status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
			open, _ := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
			if kB := anonymous.FindSubmatch(status); kB != nil {
				n, _ := strconv.ParseInt(string(kB[1]), 10, 64)
				f["memory of "+m.Name], f["descriptors of "+m.Name] = n<<10, int64(len(open))
			}
		}
		m.read(func() {
			f["disk of "+m.Name] = sizeOf(m.Path("/var/lib/drover")) + sizeOf(m.Path("/var/lib/drover-coordinator"))
		})
	}
	w.footprints = append(w.footprints, f)
}

func sizeOf(dir string) (size int64) {
	filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil {
			if info, err := d.Info(); err == nil {
				size += info.Sys().(*syscall.Stat_t).Blocks * 512
			}
		}
		return nil
	})
	return size
}

// removeScratch removes the operator's checkpoints.
func (w *world) removeScratch() {
	for _, m := range w.workers {
		m.read(func() {
			all, _ := filepath.Glob(m.Path(scratch + "-*"))
			for _, dir := range all {
				os.RemoveAll(dir)
			}
		})
	}
}

// end checks rule 6: it removes all workloads, and compares the hosts and the daemons with what they were.
func (w *world) end() {
	w.trace.note("=== round of removals")
	for _, d := range slices.Backward(definitions) {
		owner := w.machine(w.record.workload(d.name).Owner)
		w.insist("remove "+d.name, func() bool { return w.do("rm", "--force", d.name).ok() })
		if d.kind == container {
			w.on(owner, w.manager+" rm "+d.name+" || true")
		}
		if d.kind == container && w.compose { // a host from which it was recovered has its containers too
			for _, m := range w.workers {
				w.on(m, "docker compose --project-name shop down")
			}
		}
	}
	var left []string
	if !w.within(*patience/4, func() bool { left = w.leftovers(); return len(left) == 0 }) {
		w.broke(6, "this is left:\n%s", strings.Join(left, "\n"))
	}
	early := w.footprints[:(len(w.footprints)+2)/3]
	w.measure()
	for name, now := range w.footprints[len(w.footprints)-1] {
		kind, _, _ := strings.Cut(name, " ")
		var was int64 // on any host: leaders and workloads move
		for _, f := range early {
			for other, n := range f {
				if strings.HasPrefix(other, kind) {
					was = max(was, n)
				}
			}
		}
		if len(early) > 0 && now > 2*was+slack[kind] {
			w.broke(6, "the %s has grown from %d to %d", name, was, now)
		}
	}
	w.trace.note("%v", w.footprints)
}

var (
	// telling matches the lines of a snapshot that tell of a workload or of drover's work.
	telling = regexp.MustCompile(`^(alpha|beta|gamma|delta): (process \d+ .*(ledger|drover|criu|conmon)|cgroup .*(drover/[^_]|libpod|docker-|drill)|` +
		`mount .*(drover|netns/|merged)|network namespace|link |address 10\.77|table .*drover|file /var/lib/drover/(points|drills)/.|file /run/drover/.*/.)`)
	// lasting matches those of them that are there without any workload.
	lasting = regexp.MustCompile(`drover worker|link (podman|docker)0|guard.lock|drover-(vx|in|networks)\b|"drover networks"|` +
		`keeper tunnel|network\.tunnel`)
)

// leftovers lists what the workers' hosts have, and had not before the first workload.
func (w *world) leftovers() []string {
	now, err := w.bed.Snapshot(w.ctx)
	if err != nil {
		return []string{err.Error()}
	}
	return slices.DeleteFunc(now.Diff(w.empty), func(line string) bool {
		line, added := strings.CutPrefix(line, "+ ")
		return !added || !telling.MatchString(line) || lasting.MatchString(line) || w.isInherited(line)
	})
}
