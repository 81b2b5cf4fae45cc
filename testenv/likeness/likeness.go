// Package likeness describes all that the kernel tells of a stopped tree, so that two copies of it can be compared. It
// leaves out what names a host's objects, such as inode numbers, and what only counts the past. Start with Of.
package likeness

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Facts maps the name of a fact, such as "process 2 descriptor 3 flags", to its value.
type Facts map[string]string

// Difference is a fact that two copies do not share. A value is "" if the copy lacks the fact.
type Difference struct{ Fact, Was, Is string }

func (d Difference) String() string { return fmt.Sprintf("%s was %q and is %q", d.Fact, d.Was, d.Is) }

// Since returns the differences from an earlier copy, sorted.
func (f Facts) Since(was Facts) (all []Difference) {
	both := maps.Clone(was)
	maps.Copy(both, f)
	for _, fact := range slices.Sorted(maps.Keys(both)) {
		if f[fact] != was[fact] {
			all = append(all, Difference{fact, was[fact], f[fact]})
		}
	}
	return all
}

// look collects the facts of one tree.
type look struct {
	facts   Facts
	objects map[string]int // numbers namespaces, pipes and sockets in the order in which they are met
}

// Of describes the processes with these pids of the machine. hostInit is process 1 of their host.
func Of(pids []int, hostInit int) (Facts, error) {
	l := look{Facts{}, map[string]int{}}
	l.namespaces("host", hostInit) // which has the first numbers
	clear(l.facts)
	byInner := map[int]int{}
	for _, pid := range pids {
		inner, _ := strconv.Atoi(innerPid(pid))
		byInner[inner] = pid
	}
	for _, inner := range slices.Sorted(maps.Keys(byInner)) {
		name, pid := fmt.Sprint("process ", inner), byInner[inner]
		l.process(name, pid)
		l.namespaces(name, pid)
		l.mappings(name, pid)
		if err := l.descriptors(name, pid); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	return l.facts, nil
}

// read returns a file of /proc/PID. One that is missing is missing for both copies, or is a difference.
func read(pid int, name string) string {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, name))
	return strings.TrimSpace(string(text))
}

func link(pid int, name string) string {
	to, _ := os.Readlink(fmt.Sprintf("/proc/%d/%s", pid, name))
	return to
}

// values returns the lines "name: value" of a file. Those of one name are sorted and joined.
func values(text string) map[string]string {
	lines := map[string][]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(line, ":")
		lines[name] = append(lines[name], strings.Join(strings.Fields(value), " "))
	}
	all := map[string]string{}
	for name, of := range lines {
		slices.Sort(of)
		all[name] = strings.Join(of, "; ")
	}
	return all
}

func innermost(ids string) string { return ids[strings.LastIndexByte(ids, ' ')+1:] }

func innerPid(pid int) string { return innermost(values(read(pid, "status"))["NSpid"]) }

// numbered replaces the inode number in a name such as "pipe:[4711]".
func (l look) numbered(object string) string {
	kind, _, has := strings.Cut(object, ":[")
	if !has || kind == "anon_inode" {
		return object
	}
	if l.objects[object] == 0 {
		l.objects[object] = len(l.objects) + 1
	}
	return fmt.Sprint(kind, " ", l.objects[object])
}

func (l look) namespaces(name string, pid int) {
	for _, kind := range []string{"cgroup", "ipc", "mnt", "net", "pid", "user", "uts"} {
		l.facts[name+" namespace "+kind] = l.numbered(link(pid, "ns/"+kind))
	}
}

// ofThreads are the lines of a thread's status that are state.
var ofThreads = regexp.MustCompile(`^(Name|Umask|[UG]id|Groups|Sig(Pnd|Blk|Ign|Cgt)|ShdPnd|Cap.*|NoNewPrivs|Seccomp.*|THP_enabled|Specul.*|.*_allowed|x86_Thread.*)$`)

var timerOwner = regexp.MustCompile(`id\.\d+`)

func (l look) process(name string, pid int) {
	for _, file := range []string{"cmdline", "environ", "auxv", "limits", "oom_score_adj", "coredump_filter", "loginuid", "uid_map", "gid_map"} {
		l.facts[name+" "+file] = read(pid, file)
	}
	for _, file := range []string{"exe", "cwd", "root"} {
		l.facts[name+" "+file] = link(pid, file)
	}
	l.facts[name+" timers"] = fmt.Sprint(values(timerOwner.ReplaceAllString(read(pid, "timers"), "id")))
	status := values(read(pid, "status"))
	l.facts[name+" group and session"] = innermost(status["NSpgid"]) + " " + innermost(status["NSsid"])
	var children []string
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", pid))
	for _, dir := range threads {
		var tid, child int
		_, _ = fmt.Sscan(filepath.Base(dir), &tid) // it is a number
		l.thread(name+" thread "+innerPid(tid), tid)
		for number := range strings.FieldsSeq(read(pid, fmt.Sprintf("task/%d/children", tid))) {
			_, _ = fmt.Sscan(number, &child)
			children = append(children, innerPid(child))
		}
	}
	slices.Sort(children)
	l.facts[name+" children"] = strings.Join(children, " ")
}

func (l look) thread(name string, tid int) {
	for key, value := range values(read(tid, "status")) {
		if ofThreads.MatchString(key) {
			l.facts[name+" "+key] = value
		}
	}
	l.facts[name+" personality"], l.facts[name+" timer slack"] = read(tid, "personality"), read(tid, "timerslack_ns")
	stat := read(tid, fmt.Sprintf("task/%d/stat", tid))
	if f := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:]); len(f) > 38 { // proc_pid_stat(5), from the third field on
		l.facts[name+" scheduling"] = fmt.Sprint("nice ", f[16], ", priority ", f[37], ", policy ", f[38])
		l.facts[name+" terminal"] = f[4]
	}
}

var mappingHead = regexp.MustCompile(`^([0-9a-f]+)-([0-9a-f]+) (\S+) (\S+) \S+ \d+ *(.*)`)

// mappings notes at which addresses the kind of memory changes, because the kernel may or may not merge neighbours.
func (l look) mappings(name string, pid int) {
	var head []string
	var last, end string
	for line := range strings.Lines(read(pid, "smaps")) {
		if m := mappingHead.FindStringSubmatch(line); m != nil {
			head = m
		}
		flags, is := strings.CutPrefix(line, "VmFlags:")
		if !is {
			continue
		}
		// These say how the kernel accounts for the memory, and who tracks it.
		kept := slices.DeleteFunc(strings.Fields(flags), func(f string) bool { return slices.Contains([]string{"ac", "sd", "um", "uw"}, f) })
		kind := fmt.Sprint(head[3], " ", head[5], " ", kept)
		if head[1] != end && end != "" {
			l.facts[name+" memory from "+end] = "none"
		}
		if kind != last || head[1] != end {
			l.facts[name+" memory from "+head[1]] = kind + " at " + head[4]
		}
		last, end = kind, head[2]
	}
}
