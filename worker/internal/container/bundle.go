package container

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/internal/host/mounts"
)

// config is what drover reads of a bundle's config.json (the OCI runtime specification).
type config struct {
	Root struct {
		Path     string
		Readonly bool
	}
	Process struct{ Env []string }
	Mounts  []configMount
	Hooks   map[string][]struct{ Args []string }
	Linux   struct {
		Sysctl      map[string]string
		MaskedPaths []string
		Namespaces  []struct{ Type, Path string }
		Devices     []struct{ Path string }
	}
}

type configMount struct {
	Destination, Type, Source string
	Options                   []string
}

func (m configMount) has(options ...string) bool {
	return slices.ContainsFunc(m.Options, func(o string) bool { return slices.Contains(options, o) })
}

func (m configMount) isBind() bool { return m.Type == "bind" || m.has("bind", "rbind") }

func (c Container) config() (cfg config, err error) {
	b, err := os.ReadFile(filepath.Join(c.Bundle, "config.json"))
	if err == nil {
		err = json.Unmarshal(b, &cfg)
	}
	if err != nil {
		return cfg, errs.New(errs.Failed, "read the bundle of container %.12s: %w", c.ID, err)
	}
	if !filepath.IsAbs(cfg.Root.Path) {
		cfg.Root.Path = filepath.Join(c.Bundle, cfg.Root.Path)
	}
	return cfg, nil
}

// Binds returns what the container has mounted of its host, or only what it may write, by the paths in the container.
func (c Container) Binds(writable bool) (map[string]string, error) {
	cfg, err := c.config()
	all := map[string]string{}
	for _, m := range cfg.Mounts {
		if m.isBind() && !(writable && m.has("ro", "rro")) {
			all[m.Destination] = m.Source
		}
	}
	return all, err
}

// Environment returns the variables that the container was started with.
func (c Container) Environment() ([]string, error) {
	cfg, err := c.config()
	return cfg.Process.Env, err
}

// namespace reports whether the container has another namespace of that kind than its host, and which one it has
// joined.
func (cfg config) namespace(kind string) (path string, has bool) {
	for _, ns := range cfg.Linux.Namespaces {
		if ns.Type == kind {
			return ns.Path, true
		}
	}
	return "", false
}

// hasHooks reports whether the container has any hook except that by which docker sets its network up.
func (cfg config) hasHooks() bool {
	for _, hooks := range cfg.Hooks {
		for _, h := range hooks {
			if len(h.Args) == 0 || h.Args[0] != "libnetwork-setkey" {
				return true
			}
		}
	}
	return false
}

// netKey is CRIU's name for the container's network namespace.
const netKey = "container-net"

// mountKey returns CRIU's name for the mount that the bundle has at a path.
func mountKey(destination string) string {
	return fmt.Sprintf("container-%.12x", sha256.Sum256([]byte(destination)))
}

// provided returns the mounts that each host provides itself: by their paths in the container, what this host mounts
// there. /dev/shm is none of them: it moves as the tree's other file systems in memory do.
func (c Container) provided(cfg config, cgroup string) map[string]string {
	all := map[string]string{}
	for _, m := range cfg.Mounts {
		if strings.HasPrefix(m.Type, "cgroup") {
			all[m.Destination] = cgroup
		} else if m.isBind() && m.Source != c.Shm {
			all[m.Destination] = c.pastBar(m.Source)
		}
	}
	for _, path := range cfg.Linux.MaskedPaths {
		all[path] = os.DevNull
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			all[path] = c.emptyDir()
		}
	}
	return all
}

// emptyDir hides directories from a container that has come here.
func (c Container) emptyDir() string { return filepath.Join(c.Bundle, "drover-empty") }

// External returns what a dump of the running container leaves to the target (engine.Options.External).
func (c Container) External() (all []string, err error) {
	cfg, err := c.config()
	if err != nil {
		return nil, err
	}
	for destination := range c.provided(cfg, "") {
		if at := c.resolve(destination); at != "" {
			all = append(all, "mnt["+at+"]:"+mountKey(destination))
		}
	}
	if path, own := cfg.namespace("network"); path != "" || own && c.Manager == workload.Docker {
		var st unix.Stat_t
		if err := unix.Stat(proc.Path(c.Pid, "ns/net"), &st); err != nil {
			return nil, errs.New(errs.Failed, "look at the network of container %.12s: %w", c.ID, err)
		}
		all = append(all, fmt.Sprintf("net[%d]:%s", st.Ino, netKey))
	}
	return all, nil
}

// NetNS returns the path of the running container's network namespace, "" if it is in the host's.
func (c Container) NetNS() string {
	if c.Pod != nil { // its own process may be a seat, which ends
		if c.Pid = c.Pod.Pid; c.Pod.Namespace("net") == "" {
			return ""
		}
	}
	if proc.Namespace(c.Pid, "net") == proc.Namespace(proc.ThisThread, "net") {
		return ""
	}
	return proc.Path(c.Pid, "ns/net")
}

// resolve follows the symbolic links of a path in the running container. It returns "" if nothing is there.
func (c Container) resolve(path string) string {
	root, err := os.Open(proc.Path(c.Pid, "root"))
	if err != nil {
		return ""
	}
	defer root.Close()
	how := &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT}
	fd, err := unix.Openat2(int(root.Fd()), path, how)
	if err != nil {
		return ""
	}
	defer unix.Close(fd)
	path, _ = os.Readlink("/proc/self/fd/" + strconv.Itoa(fd))
	return strings.TrimSuffix(path, " (deleted)")
}

// examineBundle refuses what the bundle and the mounts of the running container show, and notes its masks.
func (c Container) examineBundle(cfg config, r *Report) (found remarks, err error) {
	for _, kind := range []string{"pid", "ipc", "uts", "mount", "cgroup"} {
		if path, has := cfg.namespace(kind); !has || path != "" && (c.Pod == nil || kind != "ipc" && kind != "uts") {
			found.refuse("start it with one of its own, on cgroup v2", "the container shares its %s namespace", kind)
		}
	}
	if _, has := cfg.namespace("user"); has {
		found.refuse("start it without --userns and --uidmap", "the container has a user namespace")
	}
	if len(cfg.Linux.Devices) > 0 {
		found.refuse("start it without --device and --privileged", "the container has this host's device %s", cfg.Linux.Devices[0].Path)
	}
	if cfg.hasHooks() {
		found.refuse("start it without them", "the container has OCI hooks, which a move would not run")
	}
	r.Needs.Masks = map[string]bool{}
	for _, path := range cfg.Linux.MaskedPaths {
		r.Needs.Masks[path] = c.resolve(path) != ""
	}
	table, err := mounts.Of(strconv.Itoa(c.Pid))
	if err != nil {
		return nil, err
	}
	known := []string{"/", "/dev/console"} // the runtime mounts a terminal there, which is refused as such
	for _, m := range cfg.Mounts {
		known = append(known, c.resolve(m.Destination))
		if m.Type == "overlay" {
			found.refuse("mount a directory or a named volume there", "the container has an overlay or an image at %s", m.Destination)
		}
	}
	for _, m := range table {
		switch at := m.Mountpoint; {
		case at == "/" && m.FSType != "overlay":
			found.refuse("use the storage driver overlay, without a mount_program", "the container's root is on %s", m.FSType)
		case c.propagates(m.Optional) || strings.HasSuffix(m.Root, "//deleted"):
			found.refuse("start it again, with private mounts", "the container's mount at %s propagates, or its source was deleted", at)
		case !slices.Contains(known, at) && !mounts.Below("/proc", at) && !r.Needs.Masks[at]:
			found.refuse("give it a --volume of its own", "the container has a mount at %s that its manager does not know", at)
		}
	}
	return found, nil
}

// propagates reports whether a mount with those optional fields is tied to the host's. docker makes slaves of a container's
// root and volumes. They do no harm until something gets mounted in them, which its manager then does not know.
func (c Container) propagates(optional string) bool {
	return strings.Contains(optional, "shared:") || optional != "" && c.Manager == ""
}

// Streams name the pipes of a container's standard input, output and error, as "pipe:[4711]"; "" for none.
type Streams [3]string

// streams finds them at the container's monitor, which has made them in this order. The first process may have closed
// its own.
func (c Container) streams() (s Streams, err error) {
	first, err := proc.Stat(c.Pid)
	if err != nil {
		return s, err
	}
	err = proc.EachDescriptor(first.Parent, func(d proc.Descriptor) error {
		var link unix.Stat_t
		open := unix.Lstat(d.Path(), &link) == nil
		switch name := d.Object(); {
		case !open || !strings.HasPrefix(name, "pipe:"):
		case link.Mode&0o200 != 0:
			s[0] = name
		case s[1] == "":
			s[1] = name
		default:
			s[2] = name
		}
		return nil
	})
	if out, _ := os.Readlink(proc.Path(c.Pid, "fd/1")); s[2] == "" && out != s[1] { // the monitor has closed one that nobody has
		s[1], s[2] = "", s[1]
	}
	return s, err
}
