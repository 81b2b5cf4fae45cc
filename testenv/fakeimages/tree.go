package fakeimages

import (
	"cmp"
	"encoding/binary"

	"drover/engine"
	"drover/engine/image"
)

// Spec describes a tree to start: a root with pid 1 and its children.
type Spec struct {
	Cgroup    string
	Processes int // default 3
	Pages     int // per process; default 64
}

const (
	threads = 3                // per process
	heap    = 0x7f00_0000_0000 // address of a process's first page
)

type tree struct {
	procs []*proc
}

type proc struct {
	Pid, Parent int // in the tree's pid namespace
	Stopped     bool
	Work        int   // number of writes so far
	Pages       []int // for each page, the value of Work at its last write
}

// Start creates a running tree.
func (e *Engine) Start(s Spec) engine.Tree {
	tr := &tree{}
	for i := range cmp.Or(s.Processes, 3) {
		tr.procs = append(tr.procs, &proc{Pid: i + 1, Parent: min(i, 1), Pages: make([]int, cmp.Or(s.Pages, 64))})
	}
	root := 1000 + len(e.trees)
	e.trees[root] = tr
	return engine.Tree{Pid: root, Cgroup: s.Cgroup}
}

// Tick makes every running process write its next n pages.
func (e *Engine) Tick(n int) {
	for _, tr := range e.trees {
		for _, p := range tr.procs {
			for i := 0; i < n && !p.Stopped; i++ {
				p.Work++
				page := p.Work % len(p.Pages)
				p.Pages[page] = p.Work
			}
		}
	}
}

// Stop simulates SIGSTOP for the process with that pid in the tree's namespace.
func (e *Engine) Stop(t engine.Tree, pid int) { e.trees[t.Pid].procs[pid-1].Stopped = true }

func (p *proc) address(n int) uint64 { return heap + uint64(n)*image.PageSize }

// page fills b with the content of page n, which differs by process, address and write.
func (p *proc) page(n int, b []byte) {
	clear(b)
	binary.LittleEndian.PutUint64(b, uint64(p.Pages[n]))
	binary.LittleEndian.PutUint64(b[8:], p.address(n))
	binary.LittleEndian.PutUint64(b[16:], uint64(p.Pid))
}
