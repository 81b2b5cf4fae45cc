package manager

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/network"
)

// A move begins to copy files long before the target's manager has made the container. So the writable layer and the
// log are received in a staging directory on the manager's disk, and put in place by renaming.

// Parts of the staging directory.
const (
	StagedLayer = "layer"
	StagedLog   = "log"
	stagedTrash = "trash"
)

// Staged returns the path of a part of the staging directory.
func (c Container) Staged(part string) string {
	return filepath.Join(c.Store, "drover-"+cmp.Or(c.Planned, c.ID), part)
}

// MakeStaging makes the staging directory.
func (c Container) MakeStaging() error {
	err := c.RemoveStaging()
	for _, part := range []string{StagedLayer, StagedLog, stagedTrash} {
		err = errors.Join(err, os.MkdirAll(c.Staged(part), 0o700))
	}
	return err
}

// RemoveStaging removes the staging directory, if it exists.
func (c Container) RemoveStaging() error {
	if c.Store == "" {
		return nil
	}
	return volumes.RemoveAll(c.Staged(""))
}

// MakeAside makes a directory in store for the files of a container that has ended.
func (c Container) MakeAside(store string) (string, error) {
	if c.Pid != 0 {
		return "", errs.New(errs.Conflict, "container %.12s runs on this host", c.ID).WithNext("stop it with `%s stop %.12s`", cmp.Or(c.Manager, workload.Podman), c.ID)
	}
	aside := filepath.Join(store, fmt.Sprintf("set-aside-by-drover-%.12s-%s", c.ID, time.Now().UTC().Format("20060102-150405.000")))
	return aside, os.Mkdir(aside, 0o700)
}

// Arrival is a container that the manager on a move's target has created, and whose runtime waits for CRIU to restore
// the process tree. Call Place before the restore, Placed before the tree runs, and Close at the end.
type Arrival struct {
	// Root is the container's root directory, and Inherit has its pipes and namespaces by CRIU's names. Both go into
	// the engine.RestoreRequest.
	Root    string
	Inherit map[string]*os.File
	// Addresses are the IP addresses in the container's network namespace. There are none if it uses the host's
	// network.
	Addresses []netip.Prefix
	// Renumbered maps the addresses that the container had on the source to those that replace them.
	Renumbered map[netip.Addr]netip.Addr

	c     Container
	cfg   Config
	netns string   // the path of its own network namespace, if its manager has made that
	store *os.File // without the mounts in it, which a rename cannot cross

	replay   func(stdout, stderr io.Writer) error
	streams  [3]*os.File
	replayed chan error
}

// Container returns the container as its manager has created it.
func (a *Arrival) Container() Container { return a.c }

// Created describes a container that a manager has just created for a restore.
type Created struct {
	Container Container
	Config    Config
	Root      string // the directory that CRIU makes the tree's root
	NetNS     string // the path of the network namespace that the manager has made, or ""
	// Renumbered maps the addresses that the container had on the source to those that replace them.
	Renumbered map[netip.Addr]netip.Addr
	// ReplayLog is set if the manager's log file cannot be replaced while it is open. It writes the staged lines that the
	// log lacks to the container's streams.
	ReplayLog func(stdout, stderr io.Writer) error
}

// Open opens the files that the restore inherits. conn leads to the process that will start CRIU. runtime is the pid of a
// process that has the container's standard streams. The restore is cancelled if the process with the pid manager dies.
func (c Created) Open(conn *net.UnixConn, runtime, manager int, s Streams) (_ *Arrival, err error) {
	a := &Arrival{Root: c.Root, Renumbered: c.Renumbered, c: c.Container, cfg: c.Config, netns: c.NetNS, replay: c.ReplayLog}
	a.Inherit = map[string]*os.File{}
	defer func() {
		if err != nil {
			a.Close()
		}
	}()
	for fd, name := range s {
		if !strings.HasPrefix(name, "pipe:") {
			continue
		}
		mode := [...]int{os.O_RDONLY, os.O_WRONLY, os.O_WRONLY}[fd]
		if a.Inherit[name], err = os.OpenFile(fmt.Sprintf("/proc/%d/fd/%d", runtime, fd), mode, 0); err != nil {
			return nil, err
		}
		a.streams[fd] = a.Inherit[name]
	}
	if err := errors.Join(a.openNetwork(), a.openStore(), a.placeLog(), os.MkdirAll(a.c.emptyDir(), 0o555)); err != nil {
		return nil, err
	}
	if a.Inherit[engine.Launcher], err = conn.File(); err != nil {
		return nil, err
	}
	return a, json.NewEncoder(conn).Encode(ShimTerms{Manager: manager})
}

// Close disconnects from the runtime. Its restore fails unless an engine has taken it over.
func (a *Arrival) Close() {
	for _, f := range a.Inherit {
		f.Close()
	}
	a.store.Close()
}

// External maps the external mounts from Container.External to this host's paths. cgroup is the container's cgroup.
func (a *Arrival) External(cgroup string) (all []string) {
	for destination, source := range a.c.ProvidedMounts(a.cfg, cgroup) {
		all = append(all, "mnt["+mountKey(destination)+"]:"+mounts.Resolve(source)) // CRIU follows no link
	}
	return all
}

// openNetwork opens the network namespace that the manager has made, and drops stale conntrack entries of its
// addresses. It also applies the container's net.* sysctls, which a runtime sets at a start but not at a restore.
func (a *Arrival) openNetwork() (err error) {
	path := a.netns
	if path == "" {
		return nil
	}
	if a.Inherit[NetKey], err = os.Open(path); err != nil {
		return err
	}
	if a.Addresses, err = network.Addresses(path); err == nil && len(a.Addresses) > 0 && a.c.NetworkOwner == "" {
		err = network.ForgetFlows(a.Addresses)
	}
	if err != nil {
		return err
	}
	return network.Within(path, func() (all error) {
		for key, value := range a.cfg.Linux.Sysctl {
			if strings.HasPrefix(key, "net.") {
				all = errors.Join(all, os.WriteFile("/proc/sys/"+strings.ReplaceAll(key, ".", "/"), []byte(value), 0))
			}
		}
		return all
	})
}

// openStore opens the manager's storage directory. It refuses a container whose root is no overlay on that file system,
// because the staged layer could not be renamed into it.
func (a *Arrival) openStore() error {
	fd, err := mounts.Bare(a.c.Store)
	if err != nil {
		return err
	}
	a.store = os.NewFile(uintptr(fd), a.c.Store)
	var root unix.Statfs_t
	if unix.Statfs(a.Root, &root) != nil || root.Type != unix.OVERLAYFS_SUPER_MAGIC || unix.Access(a.inStore(a.c.Layer), unix.F_OK) != nil {
		return errs.New(errs.Refused, "the container's root is no overlay on the file system of %s", a.c.Store).
			WithNext("use the storage driver overlay, without a mount_program")
	}
	return nil
}

func (a *Arrival) inStore(path string) string {
	return fmt.Sprintf("/proc/self/fd/%d%s", a.store.Fd(), strings.TrimPrefix(path, a.c.Store))
}

// RenameInStore renames a file or directory below store, a manager's storage directory. It works in a clone of the
// mount without submounts, because rename(2) cannot cross the mounts that a manager makes there.
func RenameInStore(store, from, to string) error {
	fd, err := mounts.Bare(store)
	if err != nil {
		return err
	}
	a := Arrival{c: Container{Store: store}, store: os.NewFile(uintptr(fd), store)}
	defer a.Close()
	return os.Rename(a.inStore(from), a.inStore(to))
}

// Place moves the received files into the container. Call it when they are complete, before the tree is restored.
func (a *Arrival) Place() error {
	if a.replay != nil && a.c.Log != "" {
		a.replayed = make(chan error, 1)
		go func() { a.replayed <- a.replayLog() }()
	}
	return errs.WrapAs(errs.Failed, errors.Join(a.placeLayer(), a.placeLog()), "put the container's files in place")
}

// Placed waits for what Place has left to the background. Call it before the tree runs.
func (a *Arrival) Placed() error {
	if a.replayed == nil {
		return nil
	}
	return errs.WrapAs(errs.Failed, <-a.replayed, "give docker the container's last output")
}

// replayLog writes the source's last log lines to the container's stdout and stderr. It opens the pipes a second time,
// because a write deadline needs O_NONBLOCK, which the descriptors that the tree inherits must not get.
func (a *Arrival) replayLog() error {
	const within = 10 * time.Second
	to := [3]io.Writer{1: io.Discard, 2: io.Discard}
	for fd, stream := range a.streams {
		if fd == 0 || stream == nil {
			continue
		}
		var own *os.File
		err := osfile.Control(stream, func(held int) (err error) { // a restore that fails closes the Arrival meanwhile
			own, err = os.OpenFile(osfile.FDPath(held), os.O_WRONLY|unix.O_NONBLOCK, 0)
			return err
		})
		if err != nil {
			return err
		}
		defer own.Close()
		to[fd], _ = own, own.SetWriteDeadline(time.Now().Add(within)) // a pipe takes one
	}
	return a.replay(to[1], to[2])
}

// placeLayer replaces the content of the overlay's upper directory by the staged layer. The overlay is mounted, but
// nothing is open in it, and reconfiguring it makes the kernel forget every name that it has looked up. Mounting it
// anew would wait for the disk.
func (a *Arrival) placeLayer() error {
	staged, root := a.c.Staged(StagedLayer), a.cfg.Root.Path
	for _, move := range [][2]string{{a.c.Layer, a.c.Staged(stagedTrash)}, {staged, a.c.Layer}} {
		entries, err := os.ReadDir(move[0])
		for _, e := range entries {
			err = errors.Join(err, os.Rename(a.inStore(move[0])+"/"+e.Name(), a.inStore(move[1])+"/"+e.Name()))
		}
		if err != nil {
			return err
		}
	}
	overlay, err := unix.Fspick(unix.AT_FDCWD, root, unix.FSPICK_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(overlay)
	var top unix.Stat_t
	if err := errors.Join(unix.FsconfigReconfigure(overlay), unix.Stat(staged, &top)); err != nil {
		return err
	}
	if a.cfg.Root.Readonly { // CRIU needs a directory to change its root by, and can make none there
		_ = os.Mkdir(filepath.Join(root, "tmp"), 0o755) // most images have it
	}
	return errors.Join(unix.Chown(root, int(top.Uid), int(top.Gid)), unix.Chmod(root, top.Mode&0o7777))
}

// placeLog copies the staged log into the log file that the container's monitor has open, and then hard-links that file
// into the staging directory, so that later updates arrive in place. Only a log that was rotated meanwhile has to be
// copied again while the tree is frozen.
func (a *Arrival) placeLog() error {
	if a.replay != nil {
		return nil
	}
	staged := filepath.Join(a.c.Staged(StagedLog), filepath.Base(a.c.Log))
	have, err := os.Lstat(staged)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if its, _ := os.Lstat(a.c.Log); err != nil || !have.Mode().IsRegular() || os.SameFile(have, its) {
		return err
	}
	from, err := os.Open(staged)
	if err != nil {
		return err
	}
	defer from.Close()
	to, err := os.OpenFile(a.c.Log, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	return errors.Join(err, to.Close(), os.Remove(staged), os.Link(a.c.Log, staged))
}

// ShareShm mounts the running container's /dev/shm over the empty one that its manager created. Containers that join
// this one later look for it there.
func (c Container) ShareShm() error {
	cfg, err := c.Config()
	if err != nil {
		return err
	}
	for _, m := range cfg.Mounts {
		if m.Source != c.Shm {
			continue
		}
		var its int
		if err := mounts.Inside(c.Pid, func() (err error) {
			its, err = unix.OpenTree(unix.AT_FDCWD, m.Destination, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
			return err
		}); err != nil {
			return err
		}
		_ = unix.Unmount(c.Shm, unix.MNT_DETACH) // a worker that died here has done that
		return errors.Join(unix.MoveMount(its, "", unix.AT_FDCWD, c.Shm, unix.MOVE_MOUNT_F_EMPTY_PATH), unix.Close(its))
	}
	return nil
}
