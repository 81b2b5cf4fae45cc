package netstate

import (
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// LegacyTable is a table of iptables-legacy, which the kernel gives and takes as a whole.
type LegacyTable struct {
	Family  int    `json:"family"`
	Info    []byte `json:"info"` // struct ipt_getinfo
	Entries []byte `json:"entries"`
}

// From linux/netfilter_ipv4/ip_tables.h; IPv6 has the same.
const (
	legacyGetInfo    = 64
	legacyGetEntries = 65
	legacyReplace    = 64

	// Offsets in struct ipt_getinfo, after the name.
	infoHooks  = 32
	infoStarts = 36
	infoCount  = 76
	infoSize   = 80
	sizeofInfo = 84

	sizeofGetEntries = 40
	sizeofCounters   = 16
)

// legacyNames lists the tables of one kind that were used in the calling thread's network.
func legacyNames(kind string) []string {
	b, _ := os.ReadFile("/proc/thread-self/net/" + kind + "_tables_names") // it is missing unless the module is loaded
	return strings.Fields(string(b))
}

// LegacyTables returns the tables of iptables-legacy in the calling thread's network.
func LegacyTables() ([]LegacyTable, error) {
	var s State
	err := s.readLegacy()
	return s.Legacy, err
}

func (s *State) readLegacy() error {
	for _, name := range legacyNames("arp") {
		s.stuck("table %s of arptables-legacy", name)
	}
	for i, kind := range []string{"ip", "ip6"} {
		for _, name := range legacyNames(kind) {
			t := LegacyTable{Family: []int{unix.AF_INET, unix.AF_INET6}[i]}
			err := t.withSocket(func(option legacyOption) (err error) {
				if t.Info, err = legacyInfo(option, []byte(name)); err != nil {
					return err
				}
				b := slices.Concat(t.Info[:infoHooks], t.Info[infoSize:], rawnl.U32(0), make([]byte, rawnl.Uint32(t.Info[infoSize:])))
				t.Entries = b[sizeofGetEntries:]
				return option(unix.SYS_GETSOCKOPT, legacyGetEntries, b)
			})
			if err != nil {
				return fmt.Errorf("read table %s of %stables-legacy: %w", name, kind, err)
			}
			s.Legacy = append(s.Legacy, t)
		}
	}
	return nil
}

// legacyOption gets or sets a socket option of iptables.
type legacyOption func(call uintptr, name int, value []byte) error

func (t LegacyTable) withSocket(f func(legacyOption) error) error {
	fd, err := unix.Socket(t.Family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	level := unix.SOL_IP
	if t.Family == unix.AF_INET6 {
		level = unix.SOL_IPV6
	}
	return f(func(call uintptr, name int, value []byte) error {
		if call == unix.SYS_SETSOCKOPT {
			return unix.SetsockoptString(fd, level, name, string(value))
		}
		size := uint32(len(value))
		_, _, errno := unix.Syscall6(call, uintptr(fd), uintptr(level), uintptr(name), uintptr(unsafe.Pointer(&value[0])), uintptr(unsafe.Pointer(&size)), 0)
		if errno != 0 {
			return errno
		}
		return nil
	})
}

func legacyInfo(option legacyOption, name []byte) ([]byte, error) {
	info := make([]byte, sizeofInfo)
	copy(info[:infoHooks-1], name)
	return info, option(unix.SYS_GETSOCKOPT, legacyGetInfo, info)
}

func setLegacy(all []LegacyTable) error {
	for _, t := range all {
		info, _ := rawnl.Split(t.Info, sizeofInfo)
		err := t.withSocket(func(option legacyOption) error {
			old, err := legacyInfo(option, info[:infoHooks])
			if err != nil {
				return err
			}
			// The kernel writes the old table's counters to an address in the request, so they are outside Go's heap.
			counters, err := unix.Mmap(-1, 0, int(rawnl.Uint32(old[infoCount:])+1)*sizeofCounters, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
			if err != nil {
				return err
			}
			defer unix.Munmap(counters)
			at := binary.NativeEndian.AppendUint64(nil, uint64(uintptr(unsafe.Pointer(&counters[0]))))
			return option(unix.SYS_SETSOCKOPT, legacyReplace, slices.Concat( // struct ipt_replace
				info[:infoStarts], info[infoCount:], info[infoStarts:infoCount], old[infoCount:infoSize], at, t.Entries))
		})
		if err != nil {
			return fmt.Errorf("table %s of iptables-legacy: %w", unix.ByteSliceToString(info[:infoHooks]), err)
		}
	}
	return nil
}
