package fakehost

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/proc"
	"drover/worker/keeper"
	"drover/worker/tree/cgroup"
)

// Copy is one instance of a tree on one host.
type Copy struct {
	Workload string
	Host     string
	Pid      int

	world *World
	place *place
	group cgroup.Group
	birth uint64

	// World.mu guards these.
	state  State // as the engine has left it; the cgroup may be frozen besides
	exit   unix.WaitStatus
	memory map[image.Space]map[uint64][]byte
	writes uint64
	slowed int // percent
}

// newCopy starts the process of a copy in a cgroup. It ends by itself if the test is killed.
func (w *World) newCopy(p *place, group cgroup.Group, s State) (*Copy, error) {
	dir, err := os.Open(string(group))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	command := Spec(p.name).Command
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir = "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(dir.Fd())}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c := &Copy{
		Workload: p.name, Host: p.host.name, Pid: cmd.Process.Pid,
		world: w, place: p, group: group, state: s, memory: map[image.Space]map[uint64][]byte{},
	}
	started, err := proc.Stat(c.Pid)
	c.birth = started.Birth
	w.mu.Lock()
	defer w.mu.Unlock()
	w.copies = append(w.copies, c)
	w.checkLocked()
	return c, errors.Join(err, cmd.Process.Release()) // stateLocked reaps it
}

// State returns the copy's current state.
func (c *Copy) State() State {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	return c.stateLocked()
}

// stateLocked also sees what drover has done to the copy through its cgroup, or with a signal.
func (c *Copy) stateLocked() State {
	if c.state == Dead {
		return Dead
	}
	if pid, _ := unix.Wait4(c.Pid, &c.exit, unix.WNOHANG, nil); pid == c.Pid {
		c.state = Dead
	}
	if c.state == Running && c.group.Frozen() {
		return Frozen
	}
	return c.state
}

// forKeeper returns what the copy's keeper knows of it.
func (c *Copy) forKeeper() keeper.State {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	s := keeper.State{Pid: c.Pid, Birth: c.birth}
	if c.stateLocked() == Dead {
		s.Exited = true
		s.Known = true
		s.Signal = int(c.exit.Signal())
		s.At = time.Now().UTC()
	}
	return s
}

// seize stops a living copy as the engine does, without its cgroup.
func (c *Copy) seize() {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if c.stateLocked() != Dead {
		c.state = Frozen
	}
}

// release ends the engine's hold on a living copy, and thaws its cgroup.
func (c *Copy) release(to State) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if to == Dead {
		c.killLocked(unix.SIGKILL)
	}
	if c.stateLocked() == Dead {
		return
	}
	c.state = to
	if err := os.WriteFile(filepath.Join(string(c.group), "cgroup.freeze"), []byte("0"), 0); err != nil {
		c.world.t.Error(err)
	}
	c.world.checkLocked()
}

// Kill ends the copy with a signal, as its own crash would.
func (c *Copy) Kill(signal unix.Signal) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	c.killLocked(signal)
}

func (c *Copy) killLocked(signal unix.Signal) {
	if c.stateLocked() == Dead {
		return
	}
	_ = unix.Kill(c.Pid, unix.SIGKILL) // others would wait for a thaw, or leave a core file
	for {
		if _, err := unix.Wait4(c.Pid, nil, 0, nil); !errors.Is(err, unix.EINTR) {
			break
		}
	}
	c.exit = unix.WaitStatus(signal)
	c.state = Dead
}

// Fenced reports whether the copy's address is hidden.
func (c *Copy) Fenced() bool {
	c.place.mu.Lock()
	defer c.place.mu.Unlock()
	return c.place.fenced
}

// Throttled returns the copy's throttle in percent.
func (c *Copy) Throttled() int {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	return c.slowed
}

func (c *Copy) throttled(percent int) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	c.slowed = percent
}

func (c *Copy) wrong(what string) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	c.world.wrong = append(c.world.wrong, c.Workload+" on "+c.Host+": "+what)
}

// Write makes a running copy write n pages, each with unique content.
func (c *Copy) Write(s image.Space, addr uint64, n int) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	if c.stateLocked() != Running {
		return
	}
	if c.memory[s] == nil {
		c.memory[s] = map[uint64][]byte{}
	}
	for i := range n {
		c.writes++
		page := bytes.Repeat([]byte(fmt.Sprintf("%08d", c.writes)), image.PageSize/8)
		c.memory[s][addr+uint64(i)*image.PageSize] = page
	}
}

// Memory returns a snapshot of all pages.
func (c *Copy) Memory() map[image.Space]map[uint64][]byte {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	out := map[image.Space]map[uint64][]byte{}
	for s, pages := range c.memory {
		out[s] = map[uint64][]byte{}
		maps.Copy(out[s], pages)
	}
	return out
}

func (c *Copy) setMemory(memory map[image.Space]map[uint64][]byte) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	c.memory = memory
}
