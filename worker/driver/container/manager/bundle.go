package manager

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
)

// Config is what drover reads of a bundle's config.json (the OCI runtime specification).
type Config struct {
	Root struct {
		Path     string
		Readonly bool
	}
	Process struct{ Env []string }
	Mounts  []Mount
	Hooks   map[string][]struct{ Args []string }
	Linux   struct {
		Sysctl      map[string]string
		MaskedPaths []string
		Namespaces  []struct{ Type, Path string }
		Devices     []struct{ Path string }
	}
}

// Mount is a mount in a Config.
type Mount struct {
	Destination, Type, Source string
	Options                   []string
}

// Has reports whether the mount has any of the options.
func (m Mount) Has(options ...string) bool {
	return slices.ContainsFunc(m.Options, func(o string) bool { return slices.Contains(options, o) })
}

// IsBind reports whether it is a bind mount.
func (m Mount) IsBind() bool { return m.Type == "bind" || m.Has("bind", "rbind") }

// Config reads the container's config.json. The root's path in the result is absolute.
func (c Container) Config() (cfg Config, err error) {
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

// Binds maps the container's bind mount points to their sources on the host. If writable is set, it leaves out the
// read-only mounts.
func (c Container) Binds(writable bool) (map[string]string, error) {
	cfg, err := c.Config()
	all := map[string]string{}
	for _, m := range cfg.Mounts {
		if m.IsBind() && !(writable && m.Has("ro", "rro")) {
			all[m.Destination] = m.Source
		}
	}
	return all, err
}

// Environment returns the variables that the container was started with.
func (c Container) Environment() ([]string, error) {
	cfg, err := c.Config()
	return cfg.Process.Env, err
}

// Namespace reports whether the container has a namespace of that kind apart from the host's. path names the existing
// namespace that it joins, and is empty if the runtime creates a new one.
func (cfg Config) Namespace(kind string) (path string, has bool) {
	for _, ns := range cfg.Linux.Namespaces {
		if ns.Type == kind {
			return ns.Path, true
		}
	}
	return "", false
}

// HasHooks reports whether the container has any hook except that by which docker sets its network up.
func (cfg Config) HasHooks() bool {
	for _, hooks := range cfg.Hooks {
		for _, h := range hooks {
			if len(h.Args) == 0 || h.Args[0] != "libnetwork-setkey" {
				return true
			}
		}
	}
	return false
}

// NetKey is CRIU's name for the container's network namespace.
const NetKey = "container-net"

// mountKey returns CRIU's name for the mount that the bundle has at a path.
func mountKey(destination string) string {
	return fmt.Sprintf("container-%.12x", sha256.Sum256([]byte(destination)))
}

// ProvidedMounts returns the mounts that each host provides itself, and that a dump therefore leaves out. It maps their
// paths in the container to their sources on this host. /dev/shm is not among them: it moves like the tree's other
// tmpfs mounts.
func (c Container) ProvidedMounts(cfg Config, cgroup string) map[string]string {
	all := map[string]string{}
	for _, m := range cfg.Mounts {
		if strings.HasPrefix(m.Type, "cgroup") {
			all[m.Destination] = cgroup
		} else if m.IsBind() && m.Source != c.Shm {
			all[m.Destination] = c.MountSource(m.Source)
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

// emptyDir returns an empty directory, which is mounted over the masked directories of a restored container.
func (c Container) emptyDir() string { return filepath.Join(c.Bundle, "drover-empty") }

// External returns CRIU's --external arguments for a dump of the running container: the mounts and the network
// namespace that the target's manager provides.
func (c Container) External() (all []string, err error) {
	cfg, err := c.Config()
	if err != nil {
		return nil, err
	}
	for destination := range c.ProvidedMounts(cfg, "") {
		if at := c.Resolve(destination); at != "" {
			all = append(all, "mnt["+at+"]:"+mountKey(destination))
		}
	}
	if path, own := cfg.Namespace("network"); path != "" || own && c.Manager == workload.Docker {
		var st unix.Stat_t
		if err := unix.Stat(proc.Path(c.Pid, "ns/net"), &st); err != nil {
			return nil, errs.New(errs.Failed, "look at the network of container %.12s: %w", c.ID, err)
		}
		all = append(all, fmt.Sprintf("net[%d]:%s", st.Ino, NetKey))
	}
	return all, nil
}

// NetNS returns the path of the running container's network namespace, "" if it is in the host's.
func (c Container) NetNS() string {
	if c.Pod != nil { // its own process may be a placeholder, which ends
		if c.Pid = c.Pod.Pid; c.Pod.Namespace("net") == "" {
			return ""
		}
	}
	if proc.Namespace(c.Pid, "net") == proc.Namespace(proc.ThisThread, "net") {
		return ""
	}
	return proc.Path(c.Pid, "ns/net")
}

// Resolve follows the symbolic links of a path in the running container. It returns "" if nothing is there.
func (c Container) Resolve(path string) string {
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

// SecretFile returns the path of the container's copy of a podman secret.
func (c Container) SecretFile(name string) string { return filepath.Join(c.Bundle, "secrets", name) }

// SecretsIn returns the paths at which secrets are mounted in a directory of the container, relative to that directory.
// podman mounts an empty directory at /run/secrets, and the runtime makes the mount points only at a start.
func (c Container) SecretsIn(cfg Config, dir string) (all []string) {
	for _, m := range cfg.Mounts {
		if at, below := strings.CutPrefix(m.Destination, dir+"/"); below && filepath.Dir(m.Source) == filepath.Dir(c.SecretFile("any")) {
			all = append(all, at)
		}
	}
	return all
}
