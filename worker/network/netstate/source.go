package netstate

import (
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
	"drover/worker/network"
)

// Source is a network namespace that is about to be read. It keeps the sysctl files open, because opening hundreds of
// them is most of the work, and can be done before the workload is frozen.
type Source struct {
	path  string
	links []link
	files []sysctlFile
}

// maxOpen is the share of this process's descriptors that one Source may take.
const maxOpen = 16

// NewSource prepares to read a namespace. If that fails, Read does all the work and reports the error. The caller closes
// the Source.
func NewSource(nsPath string) *Source {
	from := &Source{path: nsPath}
	var limit unix.Rlimit
	_ = unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) // with 0 nothing stays open
	fits := true
	err := network.Within(nsPath, func() error {
		c, err := rawnl.Dial(unix.NETLINK_ROUTE)
		if err != nil {
			return err
		}
		defer c.Close()
		if from.links, _, err = listLinks(c); err != nil {
			return err
		}
		return eachSysctl("", func(f sysctlFile) {
			if fits = fits && uint64(len(from.files)) < limit.Cur/maxOpen; fits {
				from.files = append(from.files, f)
			} else {
				unix.Close(f.fd)
			}
		})
	})
	if err != nil || !fits {
		from.Close()
	}
	return from
}

// Close closes the sysctls.
func (from *Source) Close() {
	for _, f := range from.files {
		unix.Close(f.fd)
	}
	from.files = nil
}

// HasTuns reports whether the namespace had a tun or tap link when the Source was made.
func (from *Source) HasTuns() bool { return slices.ContainsFunc(from.links, link.isTun) }

// sysctls reads the sysctls in the calling thread's network, which has these links now.
func (from *Source) sysctls(links []link) (sysctls, error) {
	same := func(a, b link) bool { return a.Name == b.Name && a.Index == b.Index && a.MTU == b.MTU } // a small MTU ends IPv6
	if len(from.files) == 0 || !slices.EqualFunc(from.links, links, same) {
		return readSysctls()
	}
	all, buffer := sysctls{}, make([]byte, valueSize)
	for _, f := range from.files {
		all.read(f, buffer)
	}
	return all, nil
}
