package vm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// Machine is a running virtual machine. It is safe for concurrent use; it does one thing at a time.
type Machine struct {
	dir  string
	qemu *exec.Cmd
	done chan struct{}

	transferring sync.Mutex // guards the content of the transfer disk

	mu   sync.Mutex
	port net.Conn
	in   *json.Decoder
}

// Request is a JSON message to the guest.
type Request struct {
	Argv []string    // a command to run, or
	Path string      // a file to write; Install is faster
	Mode os.FileMode // of the file
	Data []byte      // of the file
}

// Answer is the guest's reply.
type Answer struct {
	Out, Err string // of the command
	Failed   string // why it failed, "" if it did not
}

// Boot starts a machine with that much memory and Debian 13's kernel, and returns when it answers. Its clock is the real
// one, as benchmarks need it. The caller closes it. Build output goes to log.
func Boot(ctx context.Context, log io.Writer, megabytes int) (*Machine, error) {
	return boot(ctx, log, megabytes, Debian13, false, nil)
}

// BootWith is BootKernel for Debian 13, and for test hosts that have those extras, all of them together (see
// rootfs.Extras).
func BootWith(ctx context.Context, log io.Writer, megabytes int, with ...string) (*Machine, error) {
	return boot(ctx, log, megabytes, Debian13, true, with)
}

// BootKernel is Boot for a kernel of choice. The machine's clock counts instructions, so no timeout in it depends on the
// load outside.
func BootKernel(ctx context.Context, log io.Writer, megabytes int, k Kernel) (*Machine, error) {
	return boot(ctx, log, megabytes, k, true, nil)
}

func boot(ctx context.Context, log io.Writer, megabytes int, k Kernel, counted bool, with []string) (*Machine, error) {
	p, err := build(ctx, log, k)
	if err != nil {
		return nil, err
	}
	p.counted = counted
	layers, err := rootfs.Layers(ctx, log, with...)
	if err != nil {
		return nil, err
	}
	// The last one is the root file system.
	p.layers = layers[:len(layers)-1]
	dir, err := os.MkdirTemp("", "drover-vm-") // short: the path of a unix socket may have 107 bytes
	if err != nil {
		return nil, errs.New(errs.Failed, "make a machine's folder: %w", err)
	}
	m := &Machine{dir: dir, done: make(chan struct{})}
	if err := m.start(ctx, p, megabytes); err != nil {
		return nil, errors.Join(errs.New(errs.Failed, "boot a virtual machine: %w\n%s", err, m.lastWords()), m.Close())
	}
	return m, nil
}

func (m *Machine) console() string { return filepath.Join(m.dir, "console") }

// transferDisk is the image of the machine's second disk, over which files enter it. Decoding a program from the port
// would take the emulated processor half a minute.
func (m *Machine) transferDisk() string { return filepath.Join(m.dir, "transfer") }

// lastWords is the end of what came on the console: a kernel that fails says why there.
func (m *Machine) lastWords() string {
	text, _ := os.ReadFile(m.console())
	return string(text[max(0, len(text)-8000):])
}

func (m *Machine) start(ctx context.Context, p parts, megabytes int) error {
	socket := filepath.Join(m.dir, "port")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	defer listener.Close()
	initramfs := filepath.Join(m.dir, "initramfs")
	if err := packInitramfs(p, initramfs); err != nil {
		return err
	}
	if err := errors.Join(os.WriteFile(m.transferDisk(), nil, 0o600), os.Truncate(m.transferDisk(), int64(megabytes)<<20)); err != nil {
		return err
	}
	// cx16 is left out because the emulation of cmpxchg16b has corrupted guests. It has one processor because guests
	// with two have crashed under load.
	qemu, err := qemuCommand(p.qemu,
		"-smp", "1", "-m", fmt.Sprint(megabytes),
		"-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-serial", "file:"+m.console(),
		"-kernel", filepath.Join(p.kernel, "vmlinuz"), "-initrd", initramfs,
		"-append", "console=ttyS0 quiet panic=-1 mitigations=off",
		"-drive", "file="+p.disk+",format=raw,if=virtio,snapshot=on,cache=unsafe",
		"-drive", "file="+m.transferDisk()+",format=raw,if=virtio,readonly=on",
		"-device", "virtio-serial", "-chardev", "socket,id=port,path="+socket, "-device", "virtserialport,chardev=port,name=drover")
	if err != nil {
		return err
	}
	if p.counted { // a string instruction would count once for each byte
		qemu.Args = append(qemu.Args, "-accel", "tcg,tb-size=1024", "-icount", "shift=0,sleep=on", "-cpu", "max,-cx16,-erms,-fsrm,-la57")
	} else {
		qemu.Args = append(qemu.Args, "-accel", "tcg,thread=multi,tb-size=1024", "-cpu", "max,-cx16")
	}
	for _, layer := range p.layers {
		disk := filepath.Join(m.dir, filepath.Base(layer))
		if err := makeDisk(ctx, layer, disk); err != nil {
			return err
		}
		qemu.Args = append(qemu.Args, "-drive", "file="+disk+",format=raw,if=virtio,readonly=on")
	}
	var complaint bytes.Buffer
	qemu.Stderr = &complaint
	qemu.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	go func() {
		runtime.LockOSThread() // Pdeathsig fires when the thread that started the child ends
		defer runtime.UnlockOSThread()
		started <- qemu.Start()
		_ = qemu.Wait() // its complaint says more
		close(m.done)
		listener.Close()
	}()
	if err := <-started; err != nil {
		return err
	}
	m.qemu = qemu
	if m.port, err = listener.Accept(); err != nil {
		return fmt.Errorf("qemu ended: %s", strings.TrimSpace(complaint.String()))
	}
	m.in = json.NewDecoder(m.port)
	if err := m.greet(ctx); err != nil {
		return err
	}
	return m.mountLayers(ctx, p.layers)
}

// mountLayers puts the disks after the second where the machine's test bed looks for those layers.
func (m *Machine) mountLayers(ctx context.Context, layers []string) error {
	for i, layer := range layers {
		const script = `mount --mkdir --read-only "$0" "$` + rootfs.TestbedEnv + `/layers/$1"`
		if _, err := m.Run(ctx, "sh", "-c", script, fmt.Sprintf("/dev/vd%c", 'c'+i), filepath.Base(layer)); err != nil {
			return err
		}
	}
	return nil
}

// greet returns when the guest has said that it is there.
func (m *Machine) greet(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute) // ready in 4 to 16 s on a machine that is not busy
	defer cancel()
	stop := context.AfterFunc(ctx, func() { m.port.Close() })
	defer stop()
	var hello Answer
	if err := m.in.Decode(&hello); err != nil {
		return fmt.Errorf("it does not answer: %w", errors.Join(ctx.Err(), err))
	}
	return nil
}

// Run runs a command in the machine and returns its standard output. If ctx ends, Run kills the machine, because there
// is no other way to stop the command.
func (m *Machine) Run(ctx context.Context, argv ...string) (string, error) {
	a, err := m.ask(ctx, Request{Argv: argv})
	if err == nil && a.Failed != "" {
		err = errs.New(errs.Failed, "%s in the virtual machine: %s: %s", argv[0], a.Failed, strings.TrimSpace(a.Err))
	}
	return a.Out, err
}

// Install copies an executable into the machine.
func (m *Machine) Install(ctx context.Context, file, at string) error {
	data, err := os.ReadFile(file)
	if err != nil {
		return errs.New(errs.NotFound, "install in the virtual machine: %w", err)
	}
	m.transferring.Lock()
	defer m.transferring.Unlock()
	disk, err := os.OpenFile(m.transferDisk(), os.O_WRONLY, 0)
	if err == nil {
		_, err = disk.Write(data)
		err = errors.Join(err, disk.Close())
	}
	if err == nil { // direct, because the machine's cache may hold the previous file
		const script = `mkdir -p "$(dirname "$0")"; dd if=/dev/vdb of="$0" iflag=direct bs=1M count=$(($1 / 1048576 + 1))
			truncate --size "$1" "$0"; chmod 755 "$0"`
		_, err = m.Run(ctx, "sh", "-ec", script, at, strconv.Itoa(len(data)))
	}
	if err != nil {
		return errs.New(errs.Failed, "install %s in the virtual machine: %w", at, err)
	}
	return nil
}

func (m *Machine) ask(ctx context.Context, r Request) (a Answer, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	stop := context.AfterFunc(ctx, func() { m.port.Close() })
	defer stop()
	if err = json.NewEncoder(m.port).Encode(r); err == nil {
		err = m.in.Decode(&a)
	}
	if err != nil {
		return a, errs.New(errs.Unavailable, "the virtual machine does not answer: %w\n%s", errors.Join(ctx.Err(), err), m.lastWords())
	}
	return a, nil
}

// Close ends the machine and removes what it wrote.
func (m *Machine) Close() error {
	if m.qemu != nil {
		_ = m.qemu.Process.Kill() // it may have ended
		<-m.done
	}
	if m.port != nil {
		m.port.Close()
	}
	if err := os.RemoveAll(m.dir); err != nil {
		return errs.New(errs.Failed, "remove a machine's folder: %w", err)
	}
	return nil
}
