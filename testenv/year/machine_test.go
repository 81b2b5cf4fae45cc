package year

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"time"

	"drover/internal/wait"
	"drover/testenv/cluster"
	"drover/testenv/host/disk"
	"drover/testenv/host/hosttest"
)

// machine is a member that several events may want at once.
type machine struct {
	*cluster.Member
	// hands is held by the event that switches its power, link or daemon. Several are taken in the order of world.machines.
	hands sync.Mutex
	// booting keeps commands out of a host that still has this machine's root.
	booting sync.RWMutex
	disks   map[string]*disk.Small // of a worker: state and data
	spare   string                 // see addressHost
}

// read calls do if the machine is up.
func (m *machine) read(do func()) {
	m.booting.RLock()
	defer m.booting.RUnlock()
	if m.Up() {
		do()
	}
}

func (m *machine) sh(ctx context.Context, script string) (said string, err error) {
	ctx, cancel := context.WithTimeout(ctx, hosttest.Patience)
	defer cancel()
	err = fmt.Errorf("%s is off", m.Name)
	m.read(func() { said, err = m.Run(ctx, "sh", "-ec", script) })
	return strings.TrimSpace(said), err
}

var daemonLine = regexp.MustCompile(`^` + program + ` (worker|coordinator)\b`)

// daemons returns the pid of its worker or coordinator, if that runs.
func (m *machine) daemons() []int { return m.Processes(daemonLine) }

// on runs a script on a machine, and notes how it ended.
func (w *world) on(m *machine, script string) bool {
	said, err := m.sh(w.ctx, script)
	if err != nil {
		said += err.Error()
	}
	w.trace.note("%s# %s\n%s", m.Name, script, said)
	return err == nil
}

// seize waits until no other event has the machines, and they are up. release boots those that are off then.
func (w *world) seize(machines ...*machine) (release func()) {
	for _, m := range machines {
		m.hands.Lock()
		w.intents.add(struck, m.Name)
		w.bootLocked(m)
	}
	return func() {
		var all sync.WaitGroup
		for _, m := range machines {
			all.Go(func() {
				w.bootLocked(m)
				m.hands.Unlock()
			})
		}
		all.Wait()
	}
}

func (w *world) cutPowerLocked(m *machine) {
	w.trace.note("%s loses power", m.Name)
	w.must(m.Kill(w.ctx))
}

func (w *world) bootLocked(m *machine) {
	if m.Up() || w.ctx.Err() != nil {
		return
	}
	w.must(m.Kill(w.ctx)) // one that has shut itself down still has its link
	m.booting.Lock()
	defer m.booting.Unlock()
	w.trace.note("%s boots", m.Name)
	w.intents.add(down, m.Name)
	ctx, cancel := context.WithTimeout(w.ctx, hosttest.Patience)
	defer cancel()
	w.must(m.PowerOn(ctx))
}

// firmwareTime is several times the lease of cache.
const firmwareTime = 20 * time.Second

// bootWhatIsOff completes a maintenance's reboot, after which a test host stays off.
func (w *world) bootWhatIsOff() {
	for _, m := range w.workers {
		if !m.Up() && m.hands.TryLock() {
			w.background.Go(func() {
				defer m.hands.Unlock()
				w.intents.add(maintained, m.Name)
				if w.intents.has(flashed, m.Name) {
					wait.Sleep(w.ctx, firmwareTime)
				}
				w.bootLocked(m)
			})
		}
	}
}
