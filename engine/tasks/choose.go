package tasks

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"drover/engine/image"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// Least is the number of plain tasks from which a tree gains more than it pays for the fixed costs.
const Least = 16

// Tree is a tree whose cgroup is frozen. Any two of its threads with as many seccomp filters must have equal ones.
type Tree struct {
	Root     int
	External []string // CRIU's keys of the files that it is to leave out
	// Carry, if not nil, has package conns choose among the tree's descriptors, and returns those that it hides by the pids on
	// this host. whole has the processes of which it should take all that it can.
	Carry func(pids []int, whole map[int]bool) map[int]image.Hidden
}

// Choice is what a dump hides from CRIU.
type Choice struct {
	Families []*Family
	Shown    image.Shown
	All      [][]ID // the threads of each process, hidden or not; the first has its pid
}

// Family is a process that CRIU dumps, and that has plain threads or forks.
type Family struct {
	ID
	Shown []ShownThread

	threads  []task
	forks    []*fork
	mappings []mapping // only if it has forks
}

// ShownThread is a thread that CRIU dumps, with the children that it dumps.
type ShownThread struct {
	ID
	Children []ID
}

// task is a plain thread.
type task struct {
	onHost int
	image.Thread
}

// fork is a plain fork.
type fork struct {
	image.Fork
	pid      int // on this host
	threads  []task
	mappings []mapping
	carried  []int
}

// process is one process of the tree.
type process struct {
	threads  []thread
	children [][]*process // of each thread
	record   bpf.Record
	fork     *fork // nil unless it is plain
	cause    cause // why it is not

	// These are read when a child needs them.
	mappings func() ([]mapping, error)
	table    func() (table, error)
}

func (p *process) first() thread { return p.threads[0] }

// chooser is the state of Choose.
type chooser struct {
	*kernel
	names   names
	all     []*process      // each after its parent
	owners  map[uint64]int  // how many processes have each of threadFields.shared
	leaders map[uint64]bool // the struct pid of each group and session that has a member other than its leader
	causes  Causes
}

// ErrVfork means that a thread waits for a child, and so cannot be stopped while that is frozen.
var ErrVfork = errors.New("a thread waits in vfork")

// Choose finds the plain tasks of a tree. The choice is nil if there are fewer than Least. Nothing of the tree may run
// until CRIU has dumped it.
func Choose(t Tree) (*Choice, Causes, error) {
	k, err := loaded()
	if err != nil {
		return nil, nil, err
	}
	c := &chooser{kernel: k, names: names{external: t.External}, owners: map[uint64]int{}, leaders: map[uint64]bool{}, causes: Causes{}}
	if err := c.readTree(t.Root); err != nil {
		return nil, nil, fmt.Errorf("read the tasks of pid %d: %w", t.Root, err)
	}
	var pairs [][2]*process
	for _, p := range c.all {
		children := slices.Concat(p.children...)
		showsAll := slices.ContainsFunc(children, c.isZombieInNamespace)
		for _, child := range children {
			if showsAll {
				child.cause = cmp.Or(c.whyNoClones(child), besideZombie)
			} else {
				pairs = append(pairs, [2]*process{p, child})
			}
		}
	}
	_ = parallel.Each(pairs, func(pair [2]*process) error {
		pair[1].fork, pair[1].cause = c.plainFork(pair[1], pair[0])
		return nil
	})
	c.carry(t)
	choice := &Choice{Shown: image.Shown{}}
	for _, p := range c.all {
		ids := make([]ID, len(p.threads))
		for i, t := range p.threads {
			ids[i] = t.ID
		}
		if choice.All = append(choice.All, ids); p.fork == nil {
			c.add(choice, p)
		}
	}
	if len(choice.Hidden()) < Least {
		return nil, c.causes, nil
	}
	return choice, c.causes, nil
}

// readTree reads the threads of all processes, one generation after the other.
func (c *chooser) readTree(root int) error {
	type found struct {
		pid  int
		into *process
	}
	for next := []found{{root, &process{cause: isRoot}}}; len(next) > 0; {
		below, err := parallel.Map(next, func(f found) (below []found, err error) {
			children, err := c.read(f.pid, f.into)
			for i, pids := range children {
				for _, pid := range pids {
					below = append(below, found{pid, &process{}})
					f.into.children[i] = append(f.into.children[i], below[len(below)-1].into)
				}
			}
			return below, err
		})
		if err != nil {
			return err
		}
		for _, f := range next {
			c.all = append(c.all, f.into)
			for _, object := range c.thread.shared {
				c.owners[object.Of(f.into.first().record)]++
			}
			for _, group := range c.process.groups[ofGroup:] {
				if leader := group.Of(f.into.record); leader != c.process.pid.Of(f.into.record) {
					c.leaders[leader] = true
				}
			}
		}
		next = slices.Concat(below...)
	}
	return nil
}

// read fills p, and returns the children of each of its threads.
func (c *chooser) read(pid int, p *process) (children [][]int, err error) {
	if p.threads, err = c.readThreads(pid); err != nil {
		return nil, err
	}
	if p.record, err = c.readProcess(pid); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(p.threads, func(t thread) bool { return c.thread.frozen.Of(t.record)|c.thread.ended.Of(t.record) == 0 }) {
		return nil, fmt.Errorf("a thread of pid %d has not left its system call", pid) // which may yet change the process
	}
	if c.thread.vforked.Of(p.first().record) != 0 {
		return nil, ErrVfork
	}
	p.mappings = sync.OnceValues(func() ([]mapping, error) { return c.readMappings(pid) })
	p.table = sync.OnceValues(func() (table, error) { return c.readTable(pid) })
	p.children, children = make([][]*process, len(p.threads)), make([][]int, len(p.threads))
	for i, t := range p.threads {
		if !c.hasChildren(t) {
			continue
		}
		text, err := os.ReadFile(proc.Path(pid, fmt.Sprintf("task/%d/children", t.OnHost)))
		if err != nil {
			return nil, err
		}
		for word := range strings.FieldsSeq(string(text)) {
			child, _ := strconv.Atoi(word) // readThreads fails for 0
			children[i] = append(children[i], child)
		}
	}
	return children, nil
}

// isZombieInNamespace reports whether a process has ended, and is in another pid namespace than this one. CRIU gives such a
// zombie the pid of any sibling that it has not dumped (fill_zombies_pids in criu/cr-dump.c), so none may be hidden.
func (c *chooser) isZombieInNamespace(p *process) bool {
	r := p.first().record
	return c.thread.ended.Of(r) != 0 && c.thread.level.Of(r) != c.level
}

// whyNoClones returns "" if a restored copy of a process can be cloned.
func (c *chooser) whyNoClones(p *process) cause {
	switch {
	case c.thread.ended.Of(p.first().record) != 0:
		return hasEnded
	case !c.isIdle(p.first()) || c.isStopped(p.record):
		return isStopped
	case !allZero(c.thread.shadowStack, p.first().record):
		return otherState
	}
	return ""
}

// plainFork returns nil and the cause unless a process is a plain fork, apart from the descriptors that must be carried.
func (c *chooser) plainFork(p, parent *process) (_ *fork, why cause) {
	if why = cmp.Or(c.whyNoClones(p), c.whyNoClones(parent), c.whyUnlikeParent(p.record, parent.record)); why != "" {
		return nil, why
	}
	if slices.ContainsFunc(c.thread.shared, func(object field) bool { return c.owners[object.Of(p.first().record)] != 1 }) {
		return nil, otherState
	}
	f := &fork{Fork: c.describeProcess(p.record), pid: p.first().OnHost}
	for _, t := range p.threads {
		described, why := c.plainThread(t, p.first(), parent.first())
		if why != "" {
			return nil, why
		}
		f.threads = append(f.threads, task{t.OnHost, described})
	}
	table, err := parent.table()
	if err != nil {
		return nil, otherState
	}
	// CRIU dumps no pidfd of a process that it does not see. It restores a group or session without a leader through a helper,
	// which takes the leader's pid.
	if pid := c.process.pid.Of(p.record); table.pidfds[pid] || c.leaders[pid] {
		return nil, isReferredTo
	}
	if f.Descriptors, f.carried, why = c.plainDescriptors(f.pid, table.lowest); why != "" {
		return nil, why
	}
	theirs, err := parent.mappings()
	if err == nil {
		f.mappings, err = c.readMappings(f.pid)
	}
	var plain bool
	if f.Mappings, plain = c.plainMappings(f.pid, f.mappings, theirs); !plain || err != nil {
		return nil, otherMapping
	}
	return f, ""
}

// carry has the sockets and epoll files of the forks carried. A fork is not plain if one of them stays with CRIU.
func (c *chooser) carry(t Tree) {
	var pids []int
	whole := map[int]bool{}
	for _, p := range c.all {
		if pids = append(pids, p.first().OnHost); p.fork != nil && len(p.fork.carried) > 0 {
			whole[p.fork.pid] = true
		}
	}
	var hidden map[int]image.Hidden
	if t.Carry != nil && len(whole) >= Least/2 {
		hidden = t.Carry(pids, whole)
	}
	for _, p := range c.all {
		if p.fork != nil && !slices.Equal(p.fork.carried, hidden[p.fork.pid].Hidden) {
			p.fork, p.cause = nil, otherSocket
		}
	}
}

// add adds a process that CRIU dumps.
func (c *chooser) add(choice *Choice, p *process) {
	f := &Family{ID: p.first().ID}
	ofAll := c.whyNoClones(p)
	if c.process.timers.Of(p.record) != 0 { // a POSIX timer may signal a thread
		ofAll = hasTimer
	}
	for i, t := range p.threads {
		why := ofAll
		if i == 0 {
			why = p.cause
		} else if why == "" {
			var described image.Thread
			if described, why = c.plainThread(t, p.first(), p.first()); why == "" {
				f.threads = append(f.threads, task{t.OnHost, described})
				continue
			}
		}
		c.causes[why]++
		shown := ShownThread{ID: t.ID}
		for _, child := range p.children[i] {
			if child.fork != nil {
				f.forks = append(f.forks, child.fork)
			} else {
				shown.Children = append(shown.Children, child.first().ID)
			}
		}
		f.Shown, choice.Shown[f.Inner] = append(f.Shown, shown), append(choice.Shown[f.Inner], t.Inner)
	}
	if len(f.forks) > 0 {
		f.mappings, _ = p.mappings() // plainFork has read them
	}
	if len(f.threads)+len(f.forks) > 0 {
		choice.Families = append(choice.Families, f)
	}
}
