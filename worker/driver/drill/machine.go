package drill

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	workerapi "drover/worker/api"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// A Machine is a throw-away copy of this host with a systemd of its own, in which the next start of units is rehearsed.
//
// Its file systems are overlays whose changes stay in memory. /run and /dev are new, as after a boot, and /sys and the kernel's
// settings are read-only. It has its own namespaces for pids, mounts, the network, IPC, the host name and cgroups, and lacks the
// capabilities that reach beyond those. That keeps a service from changing the host by doing its job. It is no jail for
// hostile code that runs as root.
//
// The mounts exist only in its namespace, and the kernel kills its first process when the worker dies. So a crash leaves
// nothing but an empty cgroup and a directory, which the next worker removes.
type Machine struct {
	init  *exec.Cmd
	group cgroup.Group
	said  bytes.Buffer  // by init; read it only after Wait
	end   chan struct{} // ends the thread that has started init
}

// Layout says what a Machine has besides this host's files.
type Layout struct {
	Dir     string   // an empty directory, for mount points
	Mounted []string // the host's mounts
	Links   []workerapi.VolumeLink
	// Write puts files into the copy, whose root is at view.
	Write func(view string)
	// Volumes maps paths of the copy to the files or directories that are mounted there. Those get its writes.
	Volumes map[string]string
}

// bootTarget is all that the Machine starts by itself.
const bootTarget = "drover-rehearsal.target"

// firstScript is the Machine's first process. Only a process in the new pid namespace can mount its /proc.
const firstScript = `set -e
mount -t proc -o nosuid,nodev,noexec proc /proc
for p in /proc/sys /proc/sysrq-trigger /proc/irq /proc/bus /proc/fs /proc/acpi /proc/scsi; do
	if test -e $p; then mount --bind $p $p; mount -o remount,bind,ro $p; fi
done
mount --bind /proc/sys/net /proc/sys/net; mount -o remount,bind,rw /proc/sys/net
mount -t sysfs -o ro,nosuid,nodev,noexec sysfs /sys
mount -t cgroup2 -o nosuid,nodev,noexec cgroup2 /sys/fs/cgroup
echo 1000 >/proc/self/oom_score_adj
exec /lib/systemd/systemd --system --unit=` + bootTarget

// withheld are the capabilities whose effects no namespace contains.
var withheld = []uintptr{
	unix.CAP_SYS_MODULE, unix.CAP_SYS_RAWIO, unix.CAP_SYS_TIME, unix.CAP_SYS_BOOT, unix.CAP_SYS_PACCT, unix.CAP_MKNOD, unix.CAP_SYSLOG,
	unix.CAP_MAC_ADMIN, unix.CAP_MAC_OVERRIDE, unix.CAP_AUDIT_CONTROL, unix.CAP_AUDIT_READ, unix.CAP_AUDIT_WRITE, unix.CAP_WAKE_ALARM,
	unix.CAP_BLOCK_SUSPEND,
}

// idle are the host's services that only pretend to start in a Machine: they would start other programs, or wait for a network.
var idle = []string{
	"drover-worker", "drover-coordinator", "docker", "containerd", "podman-restart", "kubelet",
	"networking", "ifupdown-pre", "ifupdown-wait-online", "systemd-networkd-wait-online", "NetworkManager-wait-online",
}

// Boot starts a Machine in a new cgroup. The caller calls End unless it fails.
func Boot(group cgroup.Group, l Layout) (*Machine, error) {
	if err := group.Make(); err != nil {
		return nil, err
	}
	dir, err := os.Open(string(group))
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	m := &Machine{init: exec.Command("/bin/sh", "-c", firstScript), group: group, end: make(chan struct{})} //nolint:noctx // End kills it
	m.init.Env = []string{"container=drover", "PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	m.init.Dir, m.init.Stderr = "/", &m.said
	m.init.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNET | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS | unix.CLONE_NEWCGROUP,
		Setsid:     true, Pdeathsig: unix.SIGKILL, UseCgroupFD: true, CgroupFD: int(dir.Fd()),
	}
	started := make(chan error, 1)
	go m.parent(l, started)
	if err := <-started; err != nil {
		return nil, errs.Wrap(err, "boot a copy of this host")
	}
	return m, nil
}

// parent starts init from a thread in a new mount namespace, and keeps that thread until End, because init dies with it.
func (m *Machine) parent(l Layout, started chan<- error) {
	runtime.LockOSThread()              // for good, so that the thread ends with its goroutine
	if unix.Gettid() == unix.Getpid() { // the main thread cannot end: occupy it, and use another
		defer runtime.UnlockOSThread()
		other := make(chan error, 1)
		go m.parent(l, other)
		started <- <-other
		return
	}
	err := l.enter()
	for _, capability := range withheld {
		if err == nil {
			err = unix.Prctl(unix.PR_CAPBSET_DROP, capability, 0, 0, 0)
		}
	}
	if err == nil {
		err = m.init.Start()
	}
	if started <- err; err == nil {
		<-m.end
	}
}

// enter gives the calling thread a mount namespace that has only the copy.
func (l Layout) enter() error {
	if err := unix.Unshare(unix.CLONE_FS | unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	if err := unix.Mount("tmpfs", l.Dir, "tmpfs", unix.MS_NOSUID, "mode=700,size=25%"); err != nil {
		return err
	}
	unix.Umask(0o022) // of this thread alone
	root, err := resources.Layer("/", filepath.Join(l.Dir, "root"))
	if err != nil {
		return err
	}
	w := world{root: root, layers: l.Dir, links: l.Links}
	w.err = volumes.WriteInto(root, "/", w.links)
	for _, path := range l.Mounted {
		if !isBootMade(path) {
			w.cover(path)
		}
	}
	w.fresh("/run", "tmpfs", "mode=755,size=10%")
	w.makeDevices()
	if w.err == nil {
		l.Write(root)
	}
	w.prepareSystemd() // before anything is mounted that is no overlay
	for _, path := range slices.Sorted(maps.Keys(l.Volumes)) {
		if !isBootMade(path) {
			w.bind(l.Volumes[path], path)
		}
	}
	return w.enter()
}

// isBootMade reports whether a path is in a file system that each boot makes anew.
func isBootMade(path string) bool {
	return slices.ContainsFunc([]string{"/run", "/var/run", "/dev", "/proc", "/sys"}, func(dir string) bool { return mounts.Below(dir, path) })
}

// fresh mounts a new file system in the world.
func (w *world) fresh(path, kind, options string) {
	if w.err != nil {
		return
	}
	at, err := w.mountPoint(path, true)
	if err == nil {
		err = errors.Join(unix.Mount(kind, osfile.Path(at), kind, unix.MS_NOSUID, options), at.Close())
	}
	if err != nil {
		w.err = fmt.Errorf("mount %s: %w", path, err)
	}
}

// makeDevices gives the world a /dev with only harmless devices.
func (w *world) makeDevices() {
	if w.fresh("/dev", "tmpfs", "mode=755,size=1m"); w.err != nil {
		return
	}
	dev := filepath.Join(w.root, "dev")
	w.err = errors.Join(os.Mkdir(dev+"/pts", 0o755), os.Mkdir(dev+"/shm", 0o755), os.Symlink("pts/ptmx", dev+"/ptmx"))
	for _, name := range []string{"null", "zero", "full", "random", "urandom", "tty"} {
		w.err = errors.Join(w.err, os.WriteFile(filepath.Join(dev, name), nil, 0o600))
		w.bind("/dev/"+name, "/dev/"+name)
	}
	w.fresh("/dev/pts", "devpts", "newinstance,ptmxmode=0666,mode=620,gid=5")
	w.fresh("/dev/shm", "tmpfs", "mode=1777,size=25%")
}

// prepareSystemd keeps the world's systemd from mounting disks and running jobs, and removes what keeps a unit from starting on
// a host that does not own it.
func (w *world) prepareSystemd() {
	if w.err != nil {
		return
	}
	root, err := os.OpenRoot(w.root)
	if w.err = err; err != nil {
		return
	}
	defer root.Close()
	const control, generators = "run/systemd/system.control/", "run/systemd/system-generators/" // they override /etc
	err = errors.Join(
		root.MkdirAll(control, 0o755), root.MkdirAll(generators, 0o755),
		root.WriteFile(control+bootTarget, []byte("[Unit]\nWants=basic.target\nAfter=basic.target\n"), 0o644),
		root.Symlink(os.DevNull, control+"timers.target"), root.Symlink(os.DevNull, control+"paths.target"),
		root.Symlink(os.DevNull, generators+"systemd-fstab-generator"), root.Symlink(os.DevNull, generators+"systemd-cryptsetup-generator"),
	)
	for _, name := range idle {
		err = errors.Join(err, root.WriteFile(control+name+".service", []byte("[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n"), 0o644))
	}
	guards, _ := fs.Glob(root.FS(), "etc/systemd/system/*.d/zz-drover*.conf") // the pattern is valid
	for _, path := range guards {
		err = errors.Join(err, root.Remove(path))
	}
	w.err = err
}

// Pid returns the pid of the Machine's systemd on this host. No other process gets it before End.
func (m *Machine) Pid() int { return m.init.Process.Pid }

// run runs a command in the Machine, and returns its output.
func (m *Machine) run(ctx context.Context, command ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "nsenter", append([]string{"--target", fmt.Sprint(m.Pid()), "--mount", "--uts", "--ipc", "--net", "--pid", "--"}, command...)...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // nsenter forks the command
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// End kills all of the Machine's processes, and returns what the first has printed. The caller removes its cgroup.
func (m *Machine) End() (said string) {
	close(m.end)
	_ = m.init.Process.Kill() // it may have ended
	_ = m.init.Wait()         // it was killed
	return strings.TrimSpace(m.said.String())
}
