package doctor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/filelock"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/digest"
	"drover/worker/internal/network"
	"drover/worker/internal/supervisor"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/pids"
)

// place holds the facts about a target that matter for one tree, as plain data for judgeTarget.
type place struct {
	facts     workerapi.HostFacts
	cpu       workerapi.CPU
	here      []workload.Status         // this host's workloads
	volumes   []volumeFacts             // the volumes that are carried, as their directories are here
	found     []foundFacts              // those of them that were found
	files     map[string]workerapi.File // those of the inventory that are here; BuildID only where it was asked for
	dirs      map[string]bool           // the root and volume directories, whether they are here
	packages  map[string]string         // which package brings a file that is wrong here
	taken     map[int]string            // pids that are in use here, by whom
	givesPids bool                      // in a pid namespace they are free
	roomyPid  int                       // many pids after it are free
	ptys      []string                  // terminals of the tree that are in use here
	ports     []workerapi.Listener      // that are listened on here
	addrs     map[netip.Addr]bool       // this host's addresses
	caps      uint64                    // that the worker here may hand on
	users     map[int]bool              // uids of the tree that /etc/passwd knows
	link      string                    // for the address
	linkErr   string                    // why there is none
	holders   []net.HardwareAddr        // who answers for the address
	unheard   bool                      // the source has the address, but its answer does not arrive
	unit      supervisor.Offer          // for the tree's service
	outlets   map[string]bool           // whether each log socket that the tree uses exists here
	mounts    map[string]layout         // of the inventory's mounts
	sockets   []string                  // of the inventory's that a program here listens at

	configuration workerapi.Configuration // at the paths of the inventory's

	resources resources
	accounts  hostAccounts

	takesRoot bool // the tree's root comes along

	opener *filelock.Opener // spares the leases of this host's programs
}

// stateOf returns the state of this host's workload of that name.
func (p *place) stateOf(name string) (workload.State, bool) {
	i := slices.IndexFunc(p.here, func(w workload.Status) bool { return w.Name == name })
	if i < 0 {
		return "", false
	}
	return p.here[i].State, true
}

// survey gathers what the inventory asks for. Nothing it does changes the host.
func survey(ctx context.Context, inv workerapi.Inventory, facts workerapi.HostFacts, here []workload.Status, digests *digest.Cache) (place, error) {
	p := place{
		facts: facts, cpu: readCPU(), caps: ownCapabilities(), here: here, files: map[string]workerapi.File{}, dirs: map[string]bool{},
		packages: map[string]string{}, taken: map[int]string{}, addrs: map[netip.Addr]bool{}, users: map[int]bool{}, outlets: map[string]bool{},
	}
	if err := p.lookAtFiles(ctx, inv, digests); err != nil {
		return p, err
	}
	p.packages, p.takesRoot = packagesOf(ctx, inv.Spec.Rootfs, p.wrongFiles(inv)), takesRoot(inv)
	if err := p.lookAtVolumes(ctx, inv); err != nil {
		return p, err
	}
	if err := p.lookAtMounts(inv); err != nil {
		return p, err
	}
	p.lookAtUnixSockets(inv)
	p.ptys = takenTerminals(inv)
	if err := p.lookAtPids(inv); err != nil {
		return p, err
	}
	p.lookAtUsers(inv)
	p.resources, p.accounts = readResources(), readAccounts()
	if !inv.OwnNetNS || inv.Container != nil {
		p.ports = listeningPorts("/proc/thread-self/net")
	}
	if err := p.lookAtAddress(ctx, inv); err != nil {
		return p, err
	}
	for _, o := range inv.Options.Outlets {
		p.outlets[o.Path] = isSocket(o.Path)
	}
	var err error
	if p.unit, err = supervisor.Systemd(inv.Unit).Offer(ctx); err != nil {
		return p, err
	}
	err = cmp.Or(p.lookAtConfiguration(ctx, inv), ctx.Err())
	return p, err
}

func (p *place) lookAtFiles(ctx context.Context, inv workerapi.Inventory, digests *digest.Cache) error {
	for _, dir := range directories(inv.Spec) {
		st, err := os.Stat(dir)
		p.dirs[dir] = err == nil && st.IsDir()
	}
	r, err := rootsOf(inv.Spec)
	if err != nil {
		return err
	}
	defer r.close()
	p.opener = filelock.Sparing(sync.OnceValue(filelock.Holders))
	for _, want := range inv.Files {
		if err := ctx.Err(); err != nil {
			return err
		}
		f, err := r.open(want.Path)
		if err != nil {
			continue // judged as missing
		}
		have := lookAtFile(p.opener, f, want)
		if want.Origin != nil {
			have.Origin = r.origin(want.Path)
		}
		f.Close()
		p.files[want.Path] = have
	}
	p.digestFiles(ctx, inv, r, digests)
	return ctx.Err()
}

// lookAtVolumes looks at the directories that the workload's volumes would take. What a workload of its name has left
// here is replaced.
func (p *place) lookAtVolumes(ctx context.Context, inv workerapi.Inventory) error {
	replaced := map[int]bool{os.Getpid(): true} // the worker may be measuring the directory for another check
	for _, w := range p.here {
		if w.Name == inv.Workload && w.Cgroup != "" {
			members, _ := cgroup.Group(w.Cgroup).Pids()
			for _, pid := range members {
				replaced[pid] = true
			}
		}
	}
	var err error
	if p.volumes, err = lookAtVolumes(ctx, inv.Spec, p.here, func(pid int) bool { return replaced[pid] }); err != nil {
		return err
	}
	if err := p.lookAtFound(ctx, inv); err != nil {
		return err
	}
	return measureVolumes(ctx, p.volumes)
}

// directories returns the host directories that must exist for a tree: its root and shared volumes.
func directories(s workload.Spec) []string {
	var dirs []string
	if s.Rootfs != "" {
		dirs = append(dirs, s.Rootfs)
	}
	for _, v := range s.Volumes {
		if v.Shared {
			dirs = append(dirs, v.Host)
		}
	}
	return dirs
}

// lookAtFile gathers the attributes of f that are compared with want.
func lookAtFile(o *filelock.Opener, f *os.File, want workerapi.File) (have workerapi.File) {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil {
		return have
	}
	have.Path, have.Mode = want.Path, st.Mode
	if st.Mode&unix.S_IFMT == unix.S_IFREG {
		have.Size = st.Size
		if want.Digest != "" || want.Unread > 0 {
			have.Unread = st.Size // it may not have to be read at all
		}
		if want.BuildID != "" {
			have.BuildID = readBuildID(o, osfile.Path(f))
		}
	}
	return have
}

// lookAtPids finds which of the tree's pids are taken. Threads have pids too, on both hosts.
func (p *place) lookAtPids(inv workerapi.Inventory) error {
	if inv.OwnPidNS {
		return nil
	}
	here, err := pids.Read()
	p.taken, p.roomyPid = here.Taken(inv.HostPids()), here.Roomy()
	p.givesPids = here.FitInNamespace(inv.HostPids())
	return err
}

func (p *place) lookAtUsers(inv workerapi.Inventory) {
	b, err := os.ReadFile(filepath.Join(cmp.Or(inv.Spec.Rootfs, "/"), "etc/passwd"))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	for _, a := range parseAccounts(string(b)) {
		p.users[a.id] = true
	}
}

// lookAtAddress finds the link for the tree's address and asks its network who has the address.
func (p *place) lookAtAddress(ctx context.Context, inv workerapi.Inventory) error {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return errs.New(errs.Failed, "list this host's addresses: %w", err)
	}
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			p.addrs[prefix.Addr().Unmap()] = true
		}
	}
	address, ok := prefixOf(inv.Spec)
	if !ok || inv.Spec.Network != "" {
		return nil
	}
	if p.link, err = network.LinkFor(inv.Spec.Link, address); err != nil {
		p.linkErr = err.Error()
		return nil //nolint:nilerr // it is a finding, not a failure of the looking
	}
	holders, err := network.WhoHas(ctx, p.link, address.Addr(), network.AnswersTake)
	if errs.KindOf(err) == errs.Refused {
		p.linkErr = err.Error()
		return nil
	}
	for _, h := range holders {
		if !bytes.Equal(h, parseMAC(inv.MAC)) {
			p.holders = append(p.holders, h)
		}
	}
	if err == nil && len(p.holders) == 0 && answersFor(inv, address.Addr()) {
		var heard bool
		heard, err = network.Reaches(ctx, p.link, address.Addr(), inv.OwnNetNS && inv.Container == nil)
		p.unheard = !heard
	}
	return err
}

// answersFor reports whether the source answers questions for the tree's address. A tree that a checkpoint has left
// stopped is behind a lock, which drops neighbour discovery but not ARP.
func answersFor(inv workerapi.Inventory, address netip.Addr) bool {
	return inv.MAC != "" && (address.Is4() || len(inv.StoppedPids) == 0)
}

func parseMAC(s string) net.HardwareAddr {
	mac, _ := net.ParseMAC(s)
	return mac
}

// prefixOf returns the workload's address, if it has one.
func prefixOf(s workload.Spec) (address netip.Prefix, ok bool) {
	address, err := netip.ParsePrefix(s.Address)
	return address, err == nil
}
