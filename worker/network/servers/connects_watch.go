package servers

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
)

// connectRules say whose connections are seen, and which are refused.
type connectRules struct {
	// Clients has a name for each cgroup, by its path below the root. It covers the cgroups below that too.
	Clients map[string]string
	Barred  []connectAttempt
}

// connectSeen is an attempt that was made at least once.
type connectSeen struct {
	connectAttempt
	Barred bool
}

// connectMaps are shared by a connectWatch's programs.
type connectMaps struct {
	groups   *ebpf.Map // the id of a client, by groupKey
	barred   *ebpf.Map // a set of attemptKey
	attempts *ebpf.Map // passed or refused, by attemptKey
}

const (
	attemptsName = "drover_attempts"
	maxEntries   = 1 << 14
	license      = "Dual MIT/GPL"
)

var hooks = []ebpf.AttachType{ebpf.AttachCGroupInet4Connect, ebpf.AttachCGroupInet6Connect, ebpf.AttachCgroupUnixConnect}

// connectWatch is a set of attached programs. It is not safe for concurrent use.
type connectWatch struct {
	connectMaps
	// BarsUnix is false if barred connections to Unix sockets are only seen.
	BarsUnix bool

	root    *os.File
	name    string // of its programs
	probe   link.Link
	clients map[uint64]string
	earlier []connectSeen // by the programs that it has replaced

	hasGroups map[groupKey]uint64
	hasBarred map[attemptKey]uint64
}

func programName(owner string) string { return fmt.Sprintf("drover_%08x", uint32(idOf(owner))) }

// openConnectWatch attaches the programs to the cgroup root, in place of those of an earlier connectWatch with that owner.
func openConnectWatch(root, owner string, rules connectRules) (_ *connectWatch, err error) {
	w := &connectWatch{name: programName(owner), hasGroups: map[groupKey]uint64{}, hasBarred: map[attemptKey]uint64{}}
	if w.root, err = os.Open(root); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			w.Close()
		}
	}()
	if err := w.makeMaps(); err != nil {
		return nil, err
	}
	if err := w.Set(rules); err != nil {
		return nil, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(w.root.Fd()), &st); err != nil {
		return nil, err
	}
	earlier := w.attached()
	defer closeAll(earlier)
	if err := w.attach(assembler{bpf.NewKernelTypes(), w.connectMaps, st.Ino}); err != nil {
		return nil, err
	}
	err = w.detach(earlier)
	if len(earlier) > 0 {
		w.earlier = w.takeFrom(earlier[0].Program)
	}
	return w, err
}

func (w *connectWatch) makeMaps() (err error) {
	newMap := func(name string, keySize, valueSize uint32) *ebpf.Map {
		m, failed := ebpf.NewMap(&ebpf.MapSpec{
			Name: name, Type: ebpf.Hash, KeySize: keySize, ValueSize: valueSize, MaxEntries: maxEntries, Flags: unix.BPF_F_NO_PREALLOC,
		})
		err = errors.Join(err, failed)
		return m
	}
	w.groups = newMap("drover_clients", attemptAt-groupAt, 8)
	w.barred = newMap("drover_barred", -attemptAt, 8)
	w.attempts = newMap(attemptsName, -attemptAt, 4)
	return err
}

func (w *connectWatch) attach(a assembler) error {
	addresses := []asm.Instructions{connect4(), connect6()}
	if _, _, w.BarsUnix = a.Bits("bpf_sock_addr_kern", "uaddrlen"); w.BarsUnix {
		addresses = append(addresses, a.connectUnix())
	}
	for i, address := range addresses {
		const allow = 1
		spec := &ebpf.ProgramSpec{
			Name: w.name, License: license, Type: ebpf.CGroupSockAddr, AttachType: hooks[i], Instructions: a.program(address, asIfNobodys, allow),
		}
		if a.Err != nil {
			return a.Err
		}
		prog, err := ebpf.NewProgram(spec)
		if err != nil {
			spec.Instructions = a.program(address, denied, allow)
			prog, err = ebpf.NewProgram(spec)
		}
		if err != nil {
			return err
		}
		err = link.RawAttachProgram(link.RawAttachProgramOptions{Target: int(w.root.Fd()), Program: prog, Attach: hooks[i], Flags: unix.BPF_F_ALLOW_MULTI})
		if err := errors.Join(err, prog.Close()); err != nil {
			return err
		}
	}
	if w.BarsUnix {
		return nil
	}
	prog, err := ebpf.NewProgram(&ebpf.ProgramSpec{Name: w.name, License: license, Type: ebpf.Kprobe, Instructions: a.program(a.probeUnix(), nil, 0)})
	if err != nil {
		return err
	}
	defer prog.Close()
	w.probe, err = link.Kprobe("unix_stream_connect", prog, nil)
	return err
}

// attachment is a program at one of the hooks.
type attachment struct {
	*ebpf.Program
	hook ebpf.AttachType
}

func closeAll(all []attachment) {
	for _, a := range all {
		a.Close()
	}
}

// attached opens the programs at the root that have the connectWatch's name.
func (w *connectWatch) attached() (all []attachment) {
	for _, hook := range hooks {
		found, err := link.QueryPrograms(link.QueryOptions{Target: int(w.root.Fd()), Attach: hook})
		if err != nil {
			continue // the kernel lacks the hook
		}
		for _, p := range found.Programs {
			prog, err := ebpf.NewProgramFromID(p.ID)
			if err != nil {
				continue // it has just gone
			}
			if info, err := prog.Info(); err == nil && info.Name == w.name {
				all = append(all, attachment{prog, hook})
			} else {
				prog.Close()
			}
		}
	}
	return all
}

func (w *connectWatch) detach(all []attachment) (err error) {
	for _, a := range all {
		err = errors.Join(err, link.RawDetachProgram(link.RawDetachProgramOptions{Target: int(w.root.Fd()), Program: a.Program, Attach: a.hook}))
	}
	return err
}

// takeFrom returns what an earlier connectWatch's program has seen.
func (w *connectWatch) takeFrom(prog *ebpf.Program) (all []connectSeen) {
	info, err := prog.Info()
	if err != nil {
		return nil
	}
	ids, _ := info.MapIDs()
	for _, id := range ids {
		m, err := ebpf.NewMapFromID(id)
		if err != nil {
			continue
		}
		if info, err := m.Info(); err == nil && info.Name == attemptsName {
			all = w.take(m)
		}
		m.Close()
	}
	return all
}

// Set replaces the rules.
func (w *connectWatch) Set(rules connectRules) error {
	groups, barred := map[groupKey]uint64{}, map[attemptKey]uint64{}
	w.clients = map[uint64]string{}
	for cgroup, client := range rules.Clients {
		groups[groupKeyOf(cgroup)] = idOf(client)
		w.clients[idOf(client)] = client
	}
	for _, attempt := range rules.Barred {
		for _, key := range attempt.keys() {
			barred[key] = 1
		}
	}
	return errors.Join(fill(w.barred, w.hasBarred, barred), fill(w.groups, w.hasGroups, groups))
}

// fill makes a map that has the entries in has have those in want, and keeps has up to date.
func fill[K comparable](m *ebpf.Map, has, want map[K]uint64) error {
	for key, value := range want {
		if has[key] == value {
			continue
		}
		if err := m.Put(key, value); err != nil {
			return err
		}
		has[key] = value
	}
	for key := range has {
		if _, stays := want[key]; stays {
			continue
		}
		if err := m.Delete(key); err != nil {
			return err
		}
		delete(has, key)
	}
	return nil
}

// Take returns the attempts since its last call.
func (w *connectWatch) Take() []connectSeen {
	all := slices.Concat(w.earlier, w.take(w.attempts))
	w.earlier = nil
	return all
}

func (w *connectWatch) take(attempts *ebpf.Map) (all []connectSeen) {
	var key attemptKey
	var verdict uint32
	taken := map[attemptKey]uint32{}
	for entries := attempts.Iterate(); entries.Next(&key, &verdict); { // what an error leaves out stays for the next call
		taken[key] = verdict
	}
	for key, verdict := range taken {
		_ = attempts.Delete(key) // likewise
		if client := w.clients[key.Client]; client != "" {
			all = append(all, connectSeen{connectAttempt{client, key.at()}, verdict == refused})
		}
	}
	return all
}

// Close leaves the programs at the root, with their rules.
func (w *connectWatch) Close() {
	if w.probe != nil {
		w.probe.Close()
	}
	w.groups.Close()
	w.barred.Close()
	w.attempts.Close()
	w.root.Close()
}

// removeConnectWatch detaches the programs that any connectWatch with that owner has left at the root.
func removeConnectWatch(root, owner string) error {
	dir, err := os.Open(root)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer dir.Close()
	w := &connectWatch{root: dir, name: programName(owner)}
	all := w.attached()
	defer closeAll(all)
	return w.detach(all)
}
