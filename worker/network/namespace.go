package network

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// within runs f in the network namespace bound to nsPath, on a thread that it has to itself; f must not start
// goroutines that count on the namespace. With "" it runs f where the caller is.
func within(nsPath string, f func() error) error {
	if nsPath == "" {
		return f()
	}
	ns, err := openNamespace(nsPath)
	if err != nil {
		return err
	}
	defer ns.Close()
	return onOwnThread(func() error {
		if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
			return errs.New(errs.Failed, "enter network namespace %s: %w", nsPath, err)
		}
		return f()
	})
}

// Within runs f in a network namespace, "" for the host's own; nsPath may be a process's /proc/PID/ns/net. Sockets that
// f opens stay in that namespace. f must not start goroutines that count on it.
func Within(nsPath string, f func() error) error { return within(nsPath, f) }

// onOwnThread runs f on a thread that may change its network namespace. The thread is given back to the runtime only
// once it is in its first namespace again; one that cannot get back ends with its goroutine.
func onOwnThread(f func() error) error {
	done := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		home, err := os.Open("/proc/thread-self/ns/net")
		if err != nil {
			done <- errs.New(errs.Failed, "open this thread's network namespace: %w", err)
			return
		}
		defer home.Close()
		err = f()
		if unix.Setns(int(home.Fd()), unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread()
		}
		done <- err
	}()
	return <-done
}

// openNamespace opens the network namespace bound to path; errs.NotFound if nothing is.
func openNamespace(path string) (*os.File, error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.NotFound, "there is no network namespace at %s: %w", path, err)
	}
	if err != nil {
		return nil, errs.New(errs.Failed, "open network namespace: %w", err)
	}
	kind, err := unix.IoctlRetInt(int(f.Fd()), unix.NS_GET_NSTYPE)
	if err != nil || kind != unix.CLONE_NEWNET {
		f.Close()
		return nil, errs.New(errs.NotFound, "%s is a file, but no network namespace is bound to it", path)
	}
	return f, nil
}

// connectionBuckets is the size of a namespace's own table of TCP connections. In the host's, CRIU has the kernel look
// through up to half a million buckets, twice, while the tree is frozen: 3 ms and more.
const connectionBuckets = "16384"

// makeNamespace binds a new network namespace to path, whose directory is made if need be.
func makeNamespace(path string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return errs.New(errs.Failed, "make room for network namespace %s: %w", path, err)
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDONLY, 0o600)
	if err != nil {
		return errs.New(errs.Failed, "make the file that names network namespace %s: %w", path, err)
	}
	f.Close()
	err = onOwnThread(func() error {
		if unix.Unshare(unix.CLONE_NEWNET) == nil { // an intermediate namespace, so the host's setting stays
			_ = os.WriteFile("/proc/sys/net/ipv4/tcp_child_ehash_entries", []byte(connectionBuckets), 0) // Linux has it since 6.1
		}
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return errs.New(errs.Failed, "make network namespace %s: %w", path, err).WithNext("the worker must run as root")
		}
		err := unix.Mount("/proc/thread-self/ns/net", path, "", unix.MS_BIND, "")
		return errs.WrapAs(errs.Failed, err, "bind a network namespace to %s", path)
	})
	if err != nil {
		os.Remove(path)
	}
	return err
}

// CreateEmpty binds a network namespace without links to path, unless one is bound there.
func CreateEmpty(path string) error {
	if _, err := Inode(path); err == nil {
		return nil
	}
	return makeNamespace(path)
}

// Delete removes the namespace's links at once and unbinds it; it ends with its last process. A missing namespace is
// not an error.
func Delete(ctx context.Context, nsPath string) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if nsPath == "" {
		return errs.New(errs.Invalid, "the host's own network cannot be deleted")
	}
	err := within(nsPath, removeLinks)
	if err != nil && errs.KindOf(err) != errs.NotFound {
		return errs.New(errs.Failed, "delete network namespace %s: %w", nsPath, err)
	}
	// Only what is bound is unmounted, and a mount may hide another one below it.
	for err == nil {
		if err := unix.Unmount(nsPath, unix.MNT_DETACH); err != nil {
			return errs.New(errs.Failed, "unbind network namespace %s: %w", nsPath, err)
		}
		var ns *os.File
		if ns, err = openNamespace(nsPath); err == nil {
			ns.Close()
		}
	}
	err = errs.Except(os.Remove(nsPath), fs.ErrNotExist)
	return errs.WrapAs(errs.Failed, err, "remove the file of network namespace %s", nsPath)
}

// Inode returns the number that identifies the namespace in /proc/PID/ns/net and to CRIU.
func Inode(nsPath string) (uint64, error) {
	ns, err := openNamespace(nsPath)
	if err != nil {
		return 0, err
	}
	defer ns.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(ns.Fd()), &st); err != nil {
		return 0, errs.New(errs.Failed, "look at network namespace %s: %w", nsPath, err)
	}
	return st.Ino, nil
}
