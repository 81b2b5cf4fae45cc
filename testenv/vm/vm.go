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
	dir    string
	kernel Kernel
	qemu   *exec.Cmd
	done   chan struct{}

	transferring sync.Mutex // guards the content of the transfer disk

	mu   sync.Mutex
	port net.Conn
	in   *json.Decoder
}

// Programs is the folder in a machine where hosttest.Build finds programs, because it cannot build them there.
const Programs = "/usr/local/bin"

// InsideEnv tells a test binary that it runs in a machine, and so must not boot one.
const InsideEnv = "DROVER_VMTEST_INSIDE"

// BareEnv tells a machine's init of Options.Bare.
const BareEnv = "DROVER_VM_BARE"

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

// Options describe a machine.
type Options struct {
	Kernel    Kernel
	Megabytes int
	With      []string // the extras of its test hosts, which must have all of them (see rootfs.Extras)
	// Bare says that it will have no test hosts. Otherwise its init calls track.MMAnchor for them.
	Bare bool
	// Tap, from host.Bed.Tap, becomes its eth0 once it has loaded the module virtio_net. It may be nil.
	Tap *os.File

	cable *os.File // its end of a Pair's; nil if it is of none
	mac   string
}

// Boot is Start for Debian 13's kernel.
func Boot(ctx context.Context, log io.Writer, megabytes int) (*Machine, error) {
	return BootWith(ctx, log, megabytes)
}

// BootWith is Boot for test hosts that have those extras.
func BootWith(ctx context.Context, log io.Writer, megabytes int, with ...string) (*Machine, error) {
	return Start(ctx, log, Options{Kernel: Debian13, Megabytes: megabytes, With: with})
}

// BootKernel is Boot for a kernel of choice.
func BootKernel(ctx context.Context, log io.Writer, megabytes int, k Kernel) (*Machine, error) {
	return Start(ctx, log, Options{Kernel: k, Megabytes: megabytes})
}

// Start boots a machine, and returns when it answers. The caller closes it. Build output goes to log.
func Start(ctx context.Context, log io.Writer, o Options) (*Machine, error) {
	p, err := build(ctx, log, o.Kernel, o.With)
	if err != nil {
		return nil, err
	}
	// It lies beside the folders of t.TempDir. Its name is short, because the path of a Unix socket may have 107 bytes.
	dir, err := os.MkdirTemp(os.Getenv("GOTMPDIR"), "drover-vm-")
	if err != nil {
		return nil, errs.New(errs.Failed, "make a machine's folder: %w", err)
	}
	m := &Machine{dir: dir, kernel: o.Kernel, done: make(chan struct{})}
	if err := m.start(ctx, p, o); err != nil {
		return nil, errors.Join(errs.New(errs.Failed, "boot a virtual machine: %w\n%s", err, m.lastWords()), m.Close())
	}
	return m, nil
}

// Arch returns the machine's architecture, such as "arm64".
func (m *Machine) Arch() string { return m.kernel.Arch() }

// Console returns the path of a file that has all that the machine has written to /dev/console.
func (m *Machine) Console() string { return filepath.Join(m.dir, "console") }

// transferDisk is the image of the machine's second disk, over which files enter it. Decoding a program from the port
// would take the emulated processor half a minute.
func (m *Machine) transferDisk() string { return filepath.Join(m.dir, "transfer") }

// lastWords is the end of what came on the console: a kernel that fails says why there.
func (m *Machine) lastWords() string {
	text, _ := os.ReadFile(m.Console())
	return string(text[max(0, len(text)-8000):])
}

func (m *Machine) start(ctx context.Context, p parts, o Options) error {
	socket := m.socket("port")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	defer listener.Close()
	initramfs := filepath.Join(m.dir, "initramfs")
	if err := packInitramfs(p, initramfs); err != nil {
		return err
	}
	if err := errors.Join(os.WriteFile(m.transferDisk(), nil, 0o600), os.Truncate(m.transferDisk(), int64(o.Megabytes)<<20)); err != nil {
		return err
	}
	e, extras, root := emulators[m.Arch()], p.layers[:len(p.layers)-1], p.layers[len(p.layers)-1]
	qemu, err := e.command(p.qemu, append(e.processor(), "-m", fmt.Sprint(o.Megabytes),
		"-nodefaults", "-no-user-config", "-display", "none", "-no-reboot", "-serial", "file:"+m.Console(),
		"-kernel", filepath.Join(p.kernel, "vmlinuz"), "-initrd", initramfs,
		"-append", e.kernelArgs+" quiet panic=-1 mitigations=off "+BareEnv+"="+strconv.FormatBool(o.Bare),
		"-device", "virtio-serial-pci", "-chardev", "socket,id=port,path="+socket, "-device", "virtserialport,chardev=port,name=drover",
		"-drive", "file="+root.disk+",format=raw,if=virtio,snapshot=on,cache=unsafe",
		"-drive", "file="+m.transferDisk()+",format=raw,if=virtio,readonly=on",
		"-drive", "file="+filepath.Join(p.kernel, "modules.ext4")+",format=raw,if=virtio,readonly=on")...)
	if err != nil {
		return err
	}
	for _, l := range extras {
		qemu.Args = append(qemu.Args, "-drive", "file="+l.disk+",format=raw,if=virtio,readonly=on")
	}
	if o.cable != nil {
		qemu.Args, qemu.ExtraFiles = append(qemu.Args, m.pairArgs(o.mac)...), []*os.File{o.cable}
	} else if o.Tap != nil {
		qemu.Args, qemu.ExtraFiles = append(qemu.Args, "-netdev", "tap,id=tap,fd=3", "-device", "virtio-net-pci,netdev=tap,romfile="), []*os.File{o.Tap}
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
	return m.mountLayers(ctx, extras)
}

// mountLayers puts the disks after the third where the machine's test bed looks for those layers.
func (m *Machine) mountLayers(ctx context.Context, layers []layer) error {
	for i, l := range layers {
		const script = `mount --mkdir --read-only "$0" "$` + rootfs.TestbedEnv + `/layers/$1"`
		if _, err := m.Run(ctx, "sh", "-c", script, fmt.Sprintf("/dev/vd%c", 'd'+i), l.name); err != nil {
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

// RunAloud is Run that returns standard error too. It copies both to the console, where they are seen even if the machine
// hangs.
func (m *Machine) RunAloud(ctx context.Context, argv ...string) (string, error) {
	return m.Run(ctx, append([]string{"bash", "-o", "pipefail", "-c", `"$@" 2>&1 | tee /dev/console`, "bash"}, argv...)...)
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
		const script = `mkdir -p "$(dirname "$0")"; rm -f "$0"; dd if=/dev/vdb of="$0" iflag=direct bs=1M count=$(($1 / 1048576 + 1))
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
