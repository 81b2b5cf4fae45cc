package doctor

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree/pids"
)

// judgeTarget checks whether the host described by p can take the tree.
func judgeTarget(inv workerapi.Inventory, p place) []workerapi.Finding {
	f := &findings{host: p.facts.Name}
	judgeName(f, inv, p)
	judgeVersions(f, inv, p)
	judgeCPU(f, inv, p)
	judgeRoom(f, inv, p)
	judgeDisks(f, inv, p.volumes)
	judgeRoot(f, inv, p)
	judgeDirectories(f, inv, p)
	judgeTargetVolumes(f, inv, p.volumes)
	judgeFoundHere(f, inv, p.found)
	judgeMounts(f, inv, p)
	judgeFiles(f, inv, p)
	judgePids(f, inv, p)
	judgeTakenTerminals(f, p.ptys)
	judgeNetwork(f, inv, p)
	judgeUsers(f, inv, p)
	judgeAccounts(f, inv, p)
	judgeSettings(f, inv, p)
	judgeUnit(f, inv, p.unit)
	judgeHardening(f, inv, p.unit)
	judgeConfiguration(f, inv, p)
	judgeOutlets(f, inv, p.outlets)
	judgeHostServices(f, inv, provides)
	judgeWorker(f, p.caps)
	judgeCapabilities(f, inv, p)
	return f.list
}

func judgeName(f *findings, inv workerapi.Inventory, p place) {
	state, known := p.stateOf(inv.Workload)
	switch {
	case inv.Host == p.facts.Name:
		f.no("name", "choose another target", "%s is on this host already", inv.Workload)
	case known && alive(state):
		f.no("name", "drover rm "+inv.Workload+" --host "+p.facts.Name+", if it is a leftover", "a workload of that name is %s here", state)
	default:
		f.ok("name", "no workload of that name lives here")
	}
}

// neededSince lists kernel features that a tree may use implicitly, with the version that added them.
var neededSince = []struct {
	major, minor int
	what         string
	kind         string // only a tree that has this kind of memory needs it (Inventory.Needs); "": every tree
}{
	{5, 2, "cgroup v2's freezer, which holds a tree", ""},
	{5, 13, "restartable sequences that can be restored, which every program with glibc 2.35 or later uses", ""},
	{6, 11, "memory that may be dropped (MAP_DROPPABLE), which the tree has: glibc 2.41 and later keep random numbers there", workerapi.Droppable},
	{6, 13, "guard pages without a mapping of their own (MADV_GUARD_INSTALL), which the tree has: glibc 2.42 and later put them below the stacks of threads",
		workerapi.Guarded},
}

func judgeVersions(f *findings, inv workerapi.Inventory, p place) {
	source, target := inv.Engine, p.facts.Engine
	judgeCRIU(f, inv.Host, source, target)
	if !older(target.Kernel, source.Kernel) {
		f.ok("kernel", "Linux %s, not older than the source's %s", target.Kernel, source.Kernel)
		return
	}
	for _, n := range neededSince {
		at := fmt.Sprintf("%d.%d", n.major, n.minor)
		if older(target.Kernel, at) && !older(source.Kernel, at) && (n.kind == "" || slices.Contains(inv.Needs, n.kind)) {
			f.no("kernel", "boot Linux "+at+" or later", "Linux %s here, %s on the source: it lacks %s", target.Kernel, source.Kernel, n.what)
			return
		}
	}
	f.ok("kernel", "Linux %s, older than the source's %s, but lacks nothing that is known to matter", target.Kernel, source.Kernel)
}

// older compares the first two numbers of kernel versions such as "6.12.41+deb13-amd64".
func older(a, b string) bool {
	return slices.Compare(release(a), release(b)) < 0
}

func release(version string) []int {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor)
	return []int{major, minor}
}

func judgeCPU(f *findings, inv workerapi.Inventory, p place) {
	matter, not := missing(inv.CPU, p.cpu)
	switch {
	case len(matter) > 0:
		f.no("cpu", "choose a target whose processor has them, or start the program with them masked (GLIBC_TUNABLES=glibc.cpu.hwcaps=…)",
			"this processor (%s) lacks %s, which the tree may be using", p.cpu.Model, strings.Join(matter, " "))
	case len(not) > 0:
		f.ok("cpu", "this processor lacks only what a running program does not notice: %s", strings.Join(not, " "))
	default:
		f.ok("cpu", "this processor has all that the source's has")
	}
}

// judgeRoom checks that there is enough memory for the tree.
func judgeRoom(f *findings, inv workerapi.Inventory, p place) {
	need := workload.MemoryNeed(inv.Memory())
	_, disk, ok := p.facts.Room().Split(inv.Memory())
	lean := !ok && p.facts.Lean && inv.Engine.LazyPages
	if lean {
		need = workload.LeanNeed(inv.Memory())
	}
	switch {
	case lean && p.facts.Room().FitsLean(inv.Memory()):
		f.ok("memory", "%d MiB free, %d MiB needed: the store is given back while the tree is filled in, which rules out --fill held",
			p.facts.MemoryFree/mebibyte, need/mebibyte)
	case !ok && p.facts.Stores != nil:
		f.no("memory", "free some, raise the target's store_memory, allow or free room for store_spill, or choose another target",
			"%d MiB free, %d MiB of it for stores and %d MiB of a disk; %d MiB needed, %d MiB of it for the store", p.facts.MemoryFree/mebibyte,
			p.facts.Stores.Memory/mebibyte, p.facts.Stores.Spill/mebibyte, need/mebibyte, workload.StoreNeed(inv.Memory())/mebibyte)
	case !ok:
		f.no("memory", "free some, or choose another target", "%d MiB free, %d MiB needed", p.facts.MemoryFree/mebibyte, need/mebibyte)
	case disk > 0:
		f.ok("memory", "%d MiB free, %d MiB needed, %d MiB of it on a disk, encrypted", p.facts.MemoryFree/mebibyte, need/mebibyte, disk/mebibyte)
	default:
		f.ok("memory", "%d MiB free, %d MiB needed", p.facts.MemoryFree/mebibyte, need/mebibyte)
	}
}

func judgeDirectories(f *findings, inv workerapi.Inventory, p place) {
	var gone []string
	for _, dir := range directories(inv.Spec) {
		if !p.dirs[dir] && (dir != inv.Spec.Rootfs || !p.takesRoot) {
			gone = append(gone, dir)
		}
	}
	if len(gone) > 0 {
		f.no("directories", "make them here, as they are on "+inv.Host, "not a directory on this host: %s", some(gone))
	} else if len(p.dirs) > 0 && !p.takesRoot {
		f.ok("directories", "the root and the shared volumes are here")
	}
}

func judgePids(f *findings, inv workerapi.Inventory, p place) {
	if inv.OwnPidNS {
		f.ok("pids", "the tree has its own pid namespace")
		return
	}
	var taken []string
	for pid, by := range p.taken {
		taken = append(taken, strconv.Itoa(pid)+" ("+by+")")
	}
	slices.Sort(taken)
	fix := "end those processes, choose another target, or start the tree with `drover run NAME -- COMMAND`, which gives it its own pids"
	if inv.Unit != "" {
		fix = "choose another target, or give the service pids that are free here: run `echo " + strconv.Itoa(p.roomyPid) +
			" > " + pids.Counter + " && systemctl restart " + inv.Unit + "` on " + inv.Host
	}
	switch {
	case len(taken) > 0 && p.givesPids:
		f.ok("pids", "the tree gets a pid namespace, because these are taken here: %s", some(taken))
	case len(taken) > 0:
		f.no("pids", fix, "taken here: %s", some(taken))
	default:
		f.ok("pids", "none of the tree's pids is taken here")
	}
}

func judgeNetwork(f *findings, inv workerapi.Inventory, p place) {
	address, has := prefixOf(inv.Spec)
	switch {
	case !has, inv.Spec.Network != "": // see judgeTunnel
	case p.linkErr != "":
		f.no("address", "choose a target in the same network, or connect this host to it with an address in "+address.Masked().String()+
			"; for hosts in different subnets see drover network add --help", "%s", p.linkErr)
	case p.addrs[address.Addr()]:
		f.no("address", "take it off this host", "%s is this host's own", address.Addr())
	case len(p.holders) > 0:
		f.no("address", "find who has it, and change one of the two", "%s is answered for by %s, which is not %s", address.Addr(), p.holders[0], inv.Host)
	case p.unheard:
		f.no("address", "choose a target in the same Ethernet segment, which must pass frames from other MAC addresses than the hosts' own; or see drover network add --help",
			"%s does not answer from %s when it is asked for on %s here: clients would not reach it after the move", address.Addr(), inv.Host, p.link)
	default:
		f.ok("address", "%s can live on %s and nobody else has it", address.Addr(), p.link)
	}
	if inv.OwnNetNS && inv.Container == nil { // a container publishes host ports
		return
	}
	clear := true
	for _, l := range inv.Listeners {
		if i := slices.IndexFunc(p.ports, func(have workerapi.Listener) bool { return clash(l, have) }); i >= 0 {
			clear = false
			f.no("ports", "end what listens there, or give the workload an address of its own", "%s port %d is taken here, on %s", l.Proto, l.Port, p.ports[i].Address)
		}
		if addr, ok := addressNeeded(l); ok && !p.addrs[addr] && addr != address.Addr() && !slices.Contains(inv.SetAddresses, addr.String()) {
			if clear = false; l.Connected {
				f.resettable("ports", inv, "have it use an address that moves with it", "a connected UDP socket of it has the address %s, which this host does not have", addr)
				continue
			}
			f.no("ports", "let it listen on all addresses, or give the workload this one with --address", "it listens on %s, which this host does not have", addr)
		}
	}
	if clear {
		f.ok("ports", "the %d ports of the tree are free here", len(inv.Listeners))
	}
}

func judgeUsers(f *findings, inv workerapi.Inventory, p place) {
	var unknown []string
	for _, proc := range inv.Processes {
		if uid := strconv.Itoa(proc.UID); !p.users[proc.UID] && inv.Accounts.Users[proc.UID] == "" && !slices.Contains(unknown, uid) {
			unknown = append(unknown, uid)
		}
	}
	if len(unknown) > 0 {
		f.ok("users", "no user here has uid %s; the tree runs with it all the same", some(unknown))
	}
}
