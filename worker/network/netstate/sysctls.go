package netstate

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/worker/network"
)

const sysctlRoot = "/proc/sys/net"

// valueSize is enough for nearly all values. The kernel allocates and clears as much for each.
const valueSize = 256

// sysctls are values by directory below sysctlRoot, and by file. All are carried, because nothing tells which of them the
// workload has set.
type sysctls map[string]map[string]string

// leftSysctls are not copied: they are aliases of other sysctls, or belong to the whole host on some kernels.
var leftSysctls = []string{
	"base_reachable_time", "retrans_time", "unres_qlen", "gc_min_interval",
	"nf_hooks_lwtunnel", "nf_conntrack_max", "nf_conntrack_expect_max", "nf_conntrack_buckets", "rps_default_mask", "vsock",
}

// readSysctls reads the writable sysctls of the calling thread's network namespace.
func readSysctls() (sysctls, error) {
	all, buffer := sysctls{}, make([]byte, valueSize)
	return all, eachSysctl("", func(f sysctlFile) { all.read(f, buffer); unix.Close(f.fd) })
}

// sysctlFile is an open sysctl.
type sysctlFile struct {
	dir, name string
	fd        int
}

// eachSysctl opens the sysctls below dir that can be written. take closes each.
func eachSysctl(dir string, take func(sysctlFile)) error {
	d, err := os.Open(path.Join(sysctlRoot, dir))
	if errors.Is(err, fs.ErrNotExist) { // of a link that has gone
		return nil
	}
	if err != nil {
		return err
	}
	defer d.Close()
	entries, err := d.ReadDir(0)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	at := int(d.Fd())
	for _, e := range entries {
		switch name := e.Name(); {
		case slices.Contains(leftSysctls, name):
		case e.IsDir():
			if err := eachSysctl(path.Join(dir, name), take); err != nil {
				return err
			}
		default:
			fd, err := unix.Openat(at, name, unix.O_RDWR|unix.O_CLOEXEC, 0) // even root may do only what the mode says
			if err == nil {
				take(sysctlFile{dir, name, fd})
			} else if !errors.Is(err, fs.ErrPermission) && !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("open %s: %w", path.Join(sysctlRoot, dir, name), err)
			}
		}
	}
	return nil
}

// read adds a file's value. A secret that is not set has none.
func (all sysctls) read(f sysctlFile, buffer []byte) {
	n, err := unix.Pread(f.fd, buffer, 0)
	for err == nil && n == len(buffer) { // a long list of reserved ports
		buffer = make([]byte, 4*n)
		n, err = unix.Pread(f.fd, buffer, 0)
	}
	if err != nil {
		return
	}
	if all[f.dir] == nil {
		all[f.dir] = map[string]string{}
	}
	all[f.dir][f.name] = strings.TrimSpace(string(buffer[:n]))
}

// set changes the value for a file, if there is one.
func (all sysctls) set(file, value string) {
	dir, name := path.Split(strings.TrimPrefix(file, sysctlRoot+"/"))
	if values := all[path.Clean(dir)]; values != nil {
		values[name] = value
	}
}

// dropLinkMTUs leaves out each MTU for IPv6 that merely follows its link's.
func (all sysctls) dropLinkMTUs(links []link) {
	for _, l := range links {
		if values := all["ipv6/conf/"+l.Name]; values["mtu"] == strconv.Itoa(int(l.MTU)) {
			delete(values, "mtu")
		}
	}
}

// sysctl is one value to write.
type sysctl struct{ dir, name, value string }

func (s sysctl) String() string {
	return "net." + strings.ReplaceAll(s.dir, "/", ".") + "." + s.name
}

// spreads reports whether writing this sysctl also changes other sysctls.
func (s sysctl) spreads() bool {
	return s.name == "ip_forward" || path.Base(s.dir) == "all" || path.Base(s.dir) == "default"
}

// differences lists the values in want that differ from those in all, beginning with the sysctls that change others. It
// skips those that all lacks, because this kernel does not have them.
func (all sysctls) differences(want sysctls) []sysctl {
	var first, then []sysctl
	for _, dir := range slices.Sorted(maps.Keys(want)) {
		for name, value := range want[dir] {
			s := sysctl{dir, name, value}
			if have, known := all[dir][name]; !known || have == value {
				continue
			} else if s.spreads() {
				first = append(first, s)
			} else {
				then = append(then, s)
			}
		}
	}
	return append(first, then...)
}

// setSysctls writes what differs, in the calling thread's network. It takes several rounds, because some values change or
// limit others. stale says that links have changed since t read its own.
func (t *Target) setSysctls(want sysctls, stale bool) (missed []string, err error) {
	for range 4 {
		if stale {
			if err := t.readAgain(); err != nil {
				return nil, err
			}
		}
		missed, stale = nil, false
		for _, s := range t.sysctls.differences(want) {
			if err := t.write(s); err != nil {
				missed = append(missed, fmt.Sprintf("sysctl %s: %v", s, err))
				continue
			}
			t.sysctls[s.dir][s.name], stale = s.value, stale || s.spreads()
		}
		if !stale && len(missed) == 0 {
			break
		}
	}
	slices.Sort(missed)
	return missed, nil
}

// limit returns the sysctl that the fence holds at another value, or nothing.
func (t *Target) limit() (dir, name string) {
	switch {
	case t.own.Is4():
		return "ipv4", "icmp_ratelimit"
	case t.own.Is6():
		return "ipv6/icmp", "ratelimit"
	}
	return "", ""
}

func (t *Target) readAgain() (err error) {
	dir, name := t.limit()
	limit, had := t.sysctls[dir][name]
	if t.sysctls, err = readSysctls(); had {
		t.sysctls.set(path.Join(sysctlRoot, dir, name), limit)
	}
	return err
}

func (t *Target) write(s sysctl) error {
	if dir, name := t.limit(); s.dir == dir && s.name == name {
		return network.SetICMPLimit(t.path, t.own, s.value)
	}
	fd, err := unix.Open(path.Join(sysctlRoot, s.dir, s.name), unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	_, err = unix.Write(fd, []byte(s.value+"\n"))
	return err
}
