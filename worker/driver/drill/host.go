package drill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/records"
	"drover/worker/resources"
)

// makeHost turns the keeper's mount namespace into a copy-on-write view of this host, for a tree that has no mount
// namespace of its own. Each file system gets an overlay that takes the writes, and the copies of the volumes are
// mounted at the paths of the originals, also those of the other members of its set. set may be nil.
func (a *arrival) makeHost(keeper int, r records.Record, private files.List, set *barrier.RestoreMember) error {
	h := a.Host
	mounted, err := h.Sees(workload.Spec{Kind: workload.Run, Tmp: workload.Hosts})
	if err != nil {
		return err
	}
	return mounts.Inside(keeper, func() error {
		layers, err := h.MakeLayers(r.Spec.Name)
		if err != nil {
			return err
		}
		root, err := resources.Layer("/", filepath.Join(layers, "root"))
		if err != nil {
			return err
		}
		w := world{root: root, layers: layers, links: h.DrillLinks, sunk: map[string]bool{}}
		w.err = volumes.WriteInto(root, "/", w.links)
		for _, path := range []string{"/proc", "/sys", "/dev"} {
			w.bind(path, path)
		}
		for _, path := range append(mounted, "/dev/shm", "/etc/hosts") {
			w.cover(path)
		}
		h.DrillAccounts.WriteInto(root)
		h.DrillLocal(root)
		h.DrillFiles.WriteInto(root) // before anything is mounted that is no overlay
		for _, d := range private {
			w.bind(d.Host, d.Inside)
		}
		w.bind(h.Store.Dir(), h.Store.Dir())
		w.bind(h.RunDir, h.RunDir)
		if set != nil {
			for _, path := range slices.Sorted(maps.Keys(set.Sees)) {
				if files.Exists(set.Sees[path]) {
					w.bind(set.Sees[path], path)
				}
			}
		}
		for _, v := range outerFirst(r.Place.Volumes) {
			if v.Shared {
				w.cover(v.Host)
				continue
			}
			for _, part := range volumes.Members(v.At()) {
				if files.Exists(part) {
					w.bind(part, v.Inside+strings.TrimPrefix(part, v.At()))
				}
			}
		}
		for _, o := range r.Options.Outlets {
			w.sink(h, o)
		}
		return w.enter()
	})
}

// fillPrivate makes copies of the directories that a hardened service has for itself.
func (a *arrival) fillPrivate(ctx context.Context, r records.Record, from driver.Stored) (all files.List, err error) {
	for i, dir := range driver.PrivateDirs {
		if d := (files.Dir{Number: files.Tmp + i, Inside: dir}); from.Has(d.Number) {
			d.Host = filepath.Join(a.Host.Store.Home(r.Spec.Name), "private", strconv.Itoa(i))
			all, err = append(all, d), errors.Join(err, os.MkdirAll(d.Host, 0o700))
		}
	}
	if err != nil || len(all) == 0 {
		return nil, err
	}
	return all, from.Fill(ctx, all)
}

// outerFirst orders volumes by where the tree sees them.
func outerFirst(all []volumes.Volume) []volumes.Volume {
	return slices.SortedFunc(slices.Values(all), func(a, b volumes.Volume) int { return strings.Compare(a.Inside, b.Inside) })
}

// world is a root that is being put together. After an error its methods do nothing.
type world struct {
	root, layers string
	links        []workerapi.VolumeLink // that the host lacks
	made         int                    // entries in layers
	sunk         map[string]bool        // the log sockets that sink has replaced
	err          error
}

// spare returns a new path for what is to be mounted.
func (w *world) spare() string {
	w.made++
	return filepath.Join(w.layers, strconv.Itoa(w.made))
}

// cover shows one of the host's mounts through a layer.
func (w *world) cover(path string) {
	if _, err := os.Stat(path); w.err != nil || err != nil { // one that cannot be read is of no use to the tree
		return
	}
	var at string
	if at, w.err = resources.Layer(path, w.spare()); w.err == nil {
		w.err = volumes.WriteInto(at, path, w.links)
		w.bind(at, path)
	}
}

// bind mounts source, with all that is mounted in it, at a path of the world. It makes the mount point if need be.
func (w *world) bind(source, path string) {
	if w.err != nil {
		return
	}
	info, err := os.Stat(source)
	var at *os.File
	if err == nil {
		at, err = w.mountPoint(path, info.IsDir())
	}
	if err == nil {
		err = errors.Join(unix.Mount(source, osfile.Path(at), "", unix.MS_BIND|unix.MS_REC, ""), at.Close())
	}
	if err != nil {
		w.err = fmt.Errorf("mount %s: %w", path, err)
	}
}

// mountPoint opens a path of the world, whose links lead to its own files, and makes it if it is missing.
func (w *world) mountPoint(path string, isDir bool) (*os.File, error) {
	root, err := os.OpenFile(w.root, unix.O_PATH|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT}
	fd, err := unix.Openat2(int(root.Fd()), path, how)
	if errors.Is(err, unix.ENOENT) && path != "/" {
		if err = w.create(path, isDir); err == nil {
			fd, err = unix.Openat2(int(root.Fd()), path, how)
		}
	}
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), path), nil
}

func (w *world) create(path string, isDir bool) error {
	if mounts.Below("/dev", filepath.Dir(path)) && !mounts.Below("/dev/shm", path) { // the host's own
		return unix.ENOENT
	}
	parent, err := w.mountPoint(filepath.Dir(path), true)
	if err != nil {
		return err
	}
	defer parent.Close()
	if isDir {
		return unix.Mkdirat(int(parent.Fd()), filepath.Base(path), 0o755)
	}
	return unix.Mknodat(int(parent.Fd()), filepath.Base(path), unix.S_IFREG|0o644, 0)
}

// sink replaces a log socket of the host that the tree is connected to, such as the journal's, with one that discards
// everything until the drill ends.
func (w *world) sink(h *resources.Host, o engine.Outlet) {
	if w.err != nil || !filepath.IsAbs(o.Path) || w.sunk[o.Path] {
		return
	}
	w.sunk[o.Path] = true
	var end io.Closer
	at := w.spare()
	if end, w.err = listen(at, o.Greeting != ""); w.err != nil {
		return
	}
	h.Go(func(ctx context.Context) {
		<-ctx.Done()
		end.Close()
	})
	if w.err = os.Chmod(at, 0o666); w.err == nil { //nolint:gosec // the tree may run as anybody
		w.bind(at, o.Path)
	}
}

// listen makes a socket that discards what it gets. A stream's connections end with the tree.
func listen(path string, stream bool) (io.Closer, error) {
	dir, err := os.Open(filepath.Dir(path)) // a socket's address is short
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	at := &net.UnixAddr{Name: osfile.Path(dir, filepath.Base(path))}
	if !stream {
		conn, err := net.ListenUnixgram("unixgram", at)
		if err == nil {
			go discard(conn)
		}
		return conn, err
	}
	l, err := net.ListenUnix("unix", at)
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			go discard(conn)
		}
	}()
	return l, nil
}

func discard(from io.ReadCloser) {
	_, _ = io.Copy(io.Discard, from) // until either end closes
	from.Close()
}

// enter makes the world the root of all processes in the namespace (pivot_root(2)).
func (w *world) enter() error {
	if w.err != nil {
		return w.err
	}
	if err := unix.Chdir(w.root); err != nil {
		return err
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return fmt.Errorf("enter the drill's root: %w", err)
	}
	return unix.Unmount(".", unix.MNT_DETACH)
}
