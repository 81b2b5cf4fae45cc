package disk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/host"
)

// loopMajor is the major number of loop devices.
const loopMajor = 7

// Mount mounts the disk in a host, on a directory that it makes if need be. It stays until it is unmounted there or the host goes down. A disk is
// mounted once at a time.
func (d *Disk) Mount(ctx context.Context, h *host.Host, at string) error {
	if err := d.mount(ctx, h, at); err != nil {
		return errs.New(errs.KindOf(err), "mount a disk on %s of host %s: %w", at, h.Name, err)
	}
	return nil
}

func (d *Disk) mount(ctx context.Context, h *host.Host, at string) error {
	file, err := d.serve()
	if err != nil {
		return err
	}
	defer file.Close()
	loop, number, err := attach(file)
	if err != nil {
		return err
	}
	defer loop.Close() // the device goes with its last user
	node := fmt.Sprintf("/dev/disk%d", number)
	if err := errors.Join(os.MkdirAll(h.Path(at), 0o755), unix.Mknod(h.Path(node), unix.S_IFBLK|0o600, int(unix.Mkdev(loopMajor, uint32(number))))); err != nil {
		return err
	}
	defer os.Remove(h.Path(node))
	_, err = h.Run(ctx, "mount", "-n", "-t", "ext4", node, at)
	return err
}

// Look mounts a copy of the disk for f, which gets a path to its root directory. The path is valid until f returns, and only in this process.
func (d *Disk) Look(f func(root string) error) error {
	root, err := d.mountCopy()
	if err != nil {
		return errs.New(errs.KindOf(err), "mount a disk to look at it: %w", err)
	}
	defer unix.Close(root)
	return f(fmt.Sprintf("/proc/self/fd/%d", root))
}

func (d *Disk) mountCopy() (root int, err error) {
	file, err := memoryFile()
	if err != nil {
		return 0, err
	}
	defer file.Close()
	if err := file.Truncate(d.size); err != nil {
		return 0, err
	}
	for n, b := range d.content() {
		if _, err := file.WriteAt(b[:], n*blockSize); err != nil {
			return 0, err
		}
	}
	loop, _, err := attach(file)
	if err != nil {
		return 0, err
	}
	defer loop.Close()
	return mount("ext4", map[string]string{"source": loop.Name()})
}

// serve starts the process that serves the disk and returns the disk as a file. The process ends when nobody has the file open.
func (d *Disk) serve() (*os.File, error) {
	fuse, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, errs.New(errs.Unavailable, "open /dev/fuse: %w", err).WithNext("modprobe fuse")
	}
	device := os.NewFile(uintptr(fuse), "/dev/fuse")
	defer device.Close()
	root, err := mount("fuse", map[string]string{"fd": fmt.Sprint(fuse), "rootmode": fmt.Sprintf("%o", unix.S_IFREG|0o600), "user_id": "0", "group_id": "0"})
	if err != nil {
		return nil, errs.New(errs.Failed, "make a FUSE file: %w", err)
	}
	defer unix.Close(root)
	if err := d.startServer(device); err != nil {
		return nil, errs.New(errs.Failed, "start the process that serves a disk: %w", err)
	}
	path := fmt.Sprintf("/proc/self/fd/%d", root)
	file, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0) // os.OpenFile would poll it
	if err != nil {
		return nil, errs.New(errs.Failed, "open a FUSE file: %w", err)
	}
	return os.NewFile(uintptr(file), path), nil
}

// startServer starts the process that serves the disk by the device.
func (d *Disk) startServer(device *os.File) error {
	file, err := memoryFile()
	if err != nil {
		return err
	}
	h := &history{file: file}
	for n, b := range d.content() {
		if err := h.add(change{n, b}); err != nil {
			return err
		}
	}
	cmd := exec.Cmd{Path: "/proc/self/exe", Args: []string{serverName, fmt.Sprint(d.size)}, Stderr: os.Stderr, ExtraFiles: []*os.File{device, h.file}}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // it outlives the hosts that use the disk
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() { _ = cmd.Wait() }() // it ends with the file
	d.mu.Lock()
	defer d.mu.Unlock()
	h.read, err = file.Seek(0, io.SeekCurrent)
	d.history = h
	return err
}

// mount returns the root of a file system that is mounted nowhere.
func mount(kind string, options map[string]string) (root int, err error) {
	fs, err := unix.Fsopen(kind, unix.FSOPEN_CLOEXEC)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fs)
	for key, value := range options {
		if err := unix.FsconfigSetString(fs, key, value); err != nil {
			return 0, fmt.Errorf("%s=%s: %w", key, value, err)
		}
	}
	if err := unix.FsconfigCreate(fs); err != nil {
		return 0, err
	}
	return unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
}

// attach makes a loop device of a file.
func attach(file *os.File) (loop *os.File, number int, err error) {
	control, err := os.OpenFile("/dev/loop-control", os.O_RDWR, 0)
	if err != nil {
		return nil, 0, errs.New(errs.Unavailable, "make a loop device: %w", err).WithNext("modprobe loop")
	}
	defer control.Close()
	for {
		number, err := unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE)
		if err != nil {
			return nil, 0, err
		}
		loop, err := os.OpenFile(filepath.Join("/dev", fmt.Sprintf("loop%d", number)), os.O_RDWR, 0)
		if err != nil {
			return nil, 0, err
		}
		config := unix.LoopConfig{Fd: uint32(file.Fd()), Size: blockSize, Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
		err = unix.IoctlLoopConfigure(int(loop.Fd()), &config)
		if err == nil {
			return loop, number, nil
		}
		loop.Close()
		if !errors.Is(err, unix.EBUSY) { // else somebody else has taken it
			return nil, 0, err
		}
	}
}
