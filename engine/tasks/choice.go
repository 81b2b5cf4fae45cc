package tasks

import (
	"fmt"

	"drover/engine/image"
)

// HasForks reports whether CRIU is not shown all children of the process.
func (f *Family) HasForks() bool { return len(f.forks) > 0 }

// Hidden returns the ids on this host of all plain threads, also those of the forks. c may be nil.
func (c *Choice) Hidden() (tids []int) {
	if c == nil {
		return nil
	}
	for _, f := range c.Families {
		for _, t := range f.threads {
			tids = append(tids, t.onHost)
		}
		for _, fork := range f.forks {
			for _, t := range fork.threads {
				tids = append(tids, t.onHost)
			}
		}
	}
	return tids
}

// Forks returns the pids on this host of the plain forks. c may be nil.
func (c *Choice) Forks() (pids []int) {
	if c == nil {
		return nil
	}
	for _, f := range c.Families {
		for _, fork := range f.forks {
			pids = append(pids, fork.pid)
		}
	}
	return pids
}

// Descriptors returns those of each plain fork, by its pid on this host.
func (c *Choice) Descriptors() map[int][]image.ForkDescriptor {
	all := map[int][]image.ForkDescriptor{}
	for _, f := range c.Families {
		for _, fork := range f.forks {
			all[fork.pid] = fork.Descriptors
		}
	}
	return all
}

// Describe returns the argument of image.AddClones. contexts has those of the Hidden threads. Call WritePages first.
func (c *Choice) Describe(contexts map[int]image.Context) (all []image.Family, err error) {
	threads := func(tasks []task) (described []image.Thread) {
		for _, t := range tasks {
			var has bool
			if t.Context, has = contexts[t.onHost]; !has {
				err = fmt.Errorf("the registers of thread %d were not read", t.onHost)
			}
			described = append(described, t.Thread)
		}
		return described
	}
	for _, f := range c.Families {
		family := image.Family{Pid: f.Inner, Threads: threads(f.threads)}
		for _, fork := range f.forks {
			fork.Threads = threads(fork.threads)
			family.Forks = append(family.Forks, fork.Fork)
		}
		all = append(all, family)
	}
	return all, err
}
