package vm

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Pair is two machines whose interfaces eth0 are joined by a cable.
//
// A counted clock is slow while its machine works, and keeps real time while it is idle. An idle machine would therefore
// time out on a busy one. So each guest reports its clock, and the machine that is ahead is paused.
type Pair struct {
	Machines [2]*Machine

	mu     sync.Mutex
	clocks [2]time.Time
	paused [2]bool

	monitors  [2]net.Conn
	followers sync.WaitGroup
}

const (
	// ClockEvery is how often the guest of a pair reports its clock.
	ClockEvery = 20 * time.Millisecond
	// longestLead is how far a clock may be ahead before its machine is paused.
	longestLead = 5 * ClockEvery
)

// BootPair starts a machine for each kernel, with that address on eth0, such as "10.77.0.1/24". The caller closes the pair.
func BootPair(ctx context.Context, log io.Writer, megabytes int, kernels [2]Kernel, addresses [2]string) (_ *Pair, err error) {
	p := new(Pair)
	defer func() {
		if err != nil {
			err = errors.Join(err, p.Close())
		}
	}()
	// A socket that QEMU accepts itself blocks. It would stop a machine that sends to a paused one, and with it its clock.
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, errs.New(errs.Failed, "make a cable: %w", err)
	}
	cable := [2]*os.File{os.NewFile(uintptr(ends[0]), "cable"), os.NewFile(uintptr(ends[1]), "cable")}
	defer cable[0].Close()
	defer cable[1].Close()
	for i, k := range kernels {
		o := Options{Kernel: k, Megabytes: megabytes, Bare: true, cable: cable[i], mac: fmt.Sprint("52:54:00:00:00:0", i+1)}
		if p.Machines[i], err = Start(ctx, log, o); err != nil {
			return nil, err
		}
	}
	for i, m := range p.Machines {
		const script = `/usr/lib/modules/modprobe virtio_net; ip address add "$0" dev eth0; ip link set eth0 up; date -s "@$1"`
		if _, err := m.Run(ctx, "sh", "-ec", script, addresses[i], strconv.FormatInt(time.Now().Unix(), 10)); err != nil {
			return nil, err
		}
	}
	return p, p.keepInStep()
}

// pairArgs returns QEMU's arguments for the cable, which is its descriptor 3, the port of the clock, and the monitor.
func (m *Machine) pairArgs(mac string) []string {
	return []string{
		"-netdev", "socket,id=cable,fd=3", "-device", "virtio-net-pci,netdev=cable,romfile=,mac=" + mac,
		"-chardev", "socket,id=clock,server=on,wait=off,path=" + m.socket("clock"), "-device", "virtserialport,chardev=clock,name=clock",
		"-monitor", "unix:" + m.socket("monitor") + ",server=on,wait=off",
	}
}

func (m *Machine) socket(name string) string { return filepath.Join(m.dir, name) }

// keepInStep follows both clocks until the machines end.
func (p *Pair) keepInStep() (err error) {
	for i, m := range p.Machines {
		if p.monitors[i], err = net.Dial("unix", m.socket("monitor")); err != nil {
			return errs.New(errs.Failed, "reach the monitor of a virtual machine: %w", err)
		}
		p.followers.Go(func() {
			defer p.monitors[i].Close()
			_, _ = io.Copy(io.Discard, p.monitors[i]) // it only echoes
		})
	}
	for i, m := range p.Machines {
		clock, err := net.Dial("unix", m.socket("clock"))
		if err != nil {
			return errs.New(errs.Failed, "reach the clock of a virtual machine: %w", err)
		}
		p.followers.Go(func() {
			defer clock.Close()
			for lines := bufio.NewScanner(clock); lines.Scan(); {
				if nanoseconds, err := strconv.ParseInt(lines.Text(), 10, 64); err == nil {
					p.note(i, time.Unix(0, nanoseconds))
				}
			}
			p.note(i, time.Time{}) // the other must not wait for a machine that has ended
		})
	}
	return nil
}

// note takes a reading of a machine's clock. It pauses the machine that leads, until the other has caught up.
func (p *Pair) note(machine int, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.clocks[machine] = now
	for i, monitor := range p.monitors {
		var lead time.Duration
		if other := p.clocks[1-i]; !other.IsZero() {
			lead = p.clocks[i].Sub(other)
		}
		if pause := lead > longestLead || p.paused[i] && lead > 0; pause != p.paused[i] {
			p.paused[i] = pause
			fmt.Fprintln(monitor, map[bool]string{true: "stop", false: "cont"}[pause])
		}
	}
}

// Close ends both machines.
func (p *Pair) Close() (err error) {
	for _, m := range p.Machines {
		if m != nil {
			err = errors.Join(err, m.Close())
		}
	}
	p.followers.Wait()
	return err
}
