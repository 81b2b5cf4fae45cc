package doctor

import (
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

const libc = "/usr/lib/x86_64-linux-gnu/libc.so.6"

// tree is an inventory that fits the host of fitting.
func tree(change ...func(*workerapi.Inventory)) workerapi.Inventory {
	inv := workerapi.Inventory{
		Format: protocol.Current, Workload: "redis", Host: "alpha", Spec: workload.Spec{Name: "redis", Kind: workload.Adopt},
		Engine:    engine.Features{Version: "4.2.1", Kernel: "6.12.41+deb13-amd64"},
		CPU:       workerapi.CPU{Features: []string{"avx2", "erms", "sse2"}},
		Processes: []workerapi.Process{{Pid: 700, TIDs: []int{700, 701}, UID: 100, Comm: "redis-server", Caps: 1 << 21}},
		Files:     []workerapi.File{{Path: libc, Size: 2000, Mode: unix.S_IFREG | 0o755, BuildID: "aabbccddeeff0011", Mapped: true}},
		Listeners: []workerapi.Listener{{Proto: "tcp", Address: "0.0.0.0", Port: 6379}},
		RSS:       100 << 20,
	}
	for _, c := range change {
		c(&inv)
	}
	return inv
}

func fitting(change ...func(*target)) target {
	p := target{
		machine: machineTarget{
			Facts: workerapi.HostFacts{Name: "beta", Engine: engine.Features{Version: "4.2.1", Kernel: "6.12.41+deb13-amd64"}, MemoryFree: 1 << 30, DiskFree: 1 << 30},
			CPU:   workerapi.CPU{Model: "Old Xeon", Features: []string{"avx2", "erms", "sse2"}},
			Caps:  capabilitySet(neededCapabilities()...),
		},
		files: filesTarget{
			Dirs: map[string]bool{}, Packages: map[string]string{}, DiskFree: 1 << 30,
			Files: map[string]workerapi.File{libc: {Path: libc, Size: 2000, Mode: unix.S_IFREG | 0o755, BuildID: "aabbccddeeff0011"}},
		},
		processes: processesTarget{TakenPids: map[int]string{}, Users: map[int]bool{100: true}},
		network:   networkTarget{Addrs: map[netip.Addr]bool{}, Link: "eth0"},
	}
	for _, c := range change {
		c(&p)
	}
	return p
}

func withAddress(inv *workerapi.Inventory) { inv.Spec.Address = "10.0.0.50/24" }

func TestAHostThatFitsIsGoOnEverything(t *testing.T) {
	for _, f := range checkLiveTarget(tree(withAddress), fitting()) {
		if f.Verdict != workerapi.Go || f.Host != "beta" || f.Detail == "" {
			t.Errorf("%+v", f)
		}
	}
}

// withMemory is a tree on a new kernel that has such memory.
func withMemory(kind string) func(*workerapi.Inventory) {
	return func(i *workerapi.Inventory) { i.Engine.Kernel, i.Needs = "6.18.1", []string{kind} }
}

func TestAnOlderKernelWillDoForATreeThatDoesNotNeedMore(t *testing.T) {
	inv := tree(func(i *workerapi.Inventory) { i.Engine.Kernel = "6.18.1" })
	all := checkLiveTarget(inv, fitting(func(p *target) { p.machine.Facts.Engine.Kernel = "6.1.0-40" }))
	if f, ok := find(all, "kernel", workerapi.Go); !ok {
		t.Errorf("%+v in %+v", f, all)
	}
}

func TestEachThingThatIsWrongIsOneFinding(t *testing.T) {
	file := func(change func(*workerapi.File)) func(*target) {
		return func(p *target) { f := p.files.Files[libc]; change(&f); p.files.Files[libc] = f }
	}
	nothing := func(*workerapi.Inventory) {}
	for _, c := range []struct {
		why    string
		inv    func(*workerapi.Inventory)
		place  func(*target)
		check  string
		detail string
		fix    string
	}{
		{"it is the source", nothing, func(p *target) { p.machine.Facts.Name = "alpha" }, "name", "on this host already", "another target"},
		{"a namesake lives here", nothing, func(p *target) { p.machine.Workloads = []workload.Status{{Name: "redis", State: workload.Running}} }, "name", "is running here", "drover rm redis"},
		{"no CRIU", nothing, func(p *target) { p.machine.Facts.Engine.Version = "" }, "criu", "no working CRIU", "install CRIU 4.2.1"},
		{"a CRIU too old", nothing, func(p *target) { oldCRIU(&p.machine.Facts.Engine) }, "criu", "3.17.1", "install CRIU 4.2"},
		{"a CRIU too old at the source", func(i *workerapi.Inventory) { oldCRIU(&i.Engine) }, nil, "criu", "on alpha: CRIU 3.17.1", "install CRIU 4.2"},
		{"another CRIU", nothing, func(p *target) { p.machine.Facts.Engine.Version = "4.1.1" }, "criu", "CRIU 4.1.1 here, 4.2.1 on alpha", "install CRIU 4.2.1"},
		{"a kernel too old", nothing, func(p *target) { p.machine.Facts.Engine.Kernel = "5.10.0-9" }, "kernel", "restartable sequences", "Linux 5.13"},
		{"a kernel without memory that may be dropped", withMemory(workerapi.Droppable), func(p *target) { p.machine.Facts.Engine.Kernel = "6.1.0-40" }, "kernel", "MAP_DROPPABLE", "Linux 6.11"},
		{"a kernel without guards", withMemory(workerapi.Guarded), func(p *target) { p.machine.Facts.Engine.Kernel = "6.12.41" }, "kernel", "MADV_GUARD_INSTALL", "Linux 6.13"},
		{"a kernel without PR_SET_MDWE", withMemory(workerapi.WriteExecDenied), func(p *target) { p.machine.Facts.Engine.Kernel = "6.1.0-40" }, "kernel", "MDWE", "Linux 6.3"},
		{"a kernel without that seal", withMemory(workerapi.ExecSealed), func(p *target) { p.machine.Facts.Engine.Kernel = "6.1.0-40" }, "kernel", "NOEXEC", "Linux 6.3"},
		{"a processor with shorter vectors", func(i *workerapi.Inventory) { i.CPU.VectorBytes = 32 }, func(p *target) { p.machine.CPU.VectorBytes = 16 }, "cpu", "SVE registers of 128 bits", "--mode cold"},
		{"a processor without", nothing, func(p *target) { p.machine.CPU.Features = []string{"sse2"} }, "cpu", "(Old Xeon) lacks avx2, which", "GLIBC_TUNABLES"},
		{"too little memory", func(i *workerapi.Inventory) { i.RSS = 600 << 20 }, nil, "memory", "1024 MiB free, 1264 MiB needed", "another target"},
		{"no root file system", func(i *workerapi.Inventory) { i.Spec.Rootfs = "/srv/redis" }, nil, "directories", "/srv/redis", "alpha"},
		{"no shared volume", func(i *workerapi.Inventory) {
			i.Spec.Volumes = []workload.Volume{{Host: "/srv/data", Inside: "/data", Shared: true}, {Host: "/srv/carried", Inside: "/more"}}
		}, nil, "directories", "/srv/data", "alpha"},
		{"a file is missing", nothing, func(p *target) { delete(p.files.Files, libc) }, "files", libc + " is not here", "copy it from alpha"},
		{"a file of another size", nothing, file(func(f *workerapi.File) { f.Size = 1 }), "files", "has 1 bytes here, 2000 on the source", "copy it"},
		{"a file of another mode", nothing, file(func(f *workerapi.File) { f.Mode = unix.S_IFREG | 0o775 }), "files", "has mode 0775 here, 0755", "copy it"},
		{"a directory in its place", nothing, file(func(f *workerapi.File) { f.Mode = unix.S_IFDIR | 0o755 }), "files", "another kind of file", "copy it"},
		{"another build", nothing, file(func(f *workerapi.File) { f.BuildID = "0011" }), "files", "build-id 0011 here, aabbccddeeff on the source", "copy it"},
		{"another build of a package", nothing, func(p *target) { delete(p.files.Files, libc); p.files.Packages[libc] = "libc6:amd64" }, "files", "is not here", "package libc6:amd64"},
		{"a log that grew", func(i *workerapi.Inventory) { i.Files[0].Append, i.Files[0].BuildID, i.Files[0].Size = true, "", 3000 }, nil, "files", "2000 bytes here", "volume"},
		{"a disk is missing", func(i *workerapi.Inventory) { i.Mounts = []string{"/usr"} },
			func(p *target) {
				delete(p.files.Files, libc)
				p.files.Mounts = map[string]sourceMount{"/usr": {Here: true, Fits: true}}
			}, "mounts", "/usr is a file system of its own on alpha", "mount here"},
		{"a file of a disk is missing", func(i *workerapi.Inventory) { i.Mounts = []string{"/usr"} },
			func(p *target) {
				delete(p.files.Files, libc)
				p.files.Mounts = map[string]sourceMount{"/usr": {Here: true, Apart: true, Fits: true}}
			}, "files", libc + " is not here", "copy it"},
		{"a disk is mounted around another", func(i *workerapi.Inventory) { i.Mounts = []string{"/usr"} },
			func(p *target) { p.files.Mounts = map[string]sourceMount{"/usr": {Here: true, Apart: true}} }, "mounts", "mounted here and not on alpha", "mount the same"},
		{"a socket's path is taken", nothing, func(p *target) { p.sockets.TakenPaths = []string{"/run/redis.sock"} }, "sockets", "listens at /run/redis.sock", "--run own"},
		{"a thread's pid is taken", nothing, func(p *target) { p.processes.TakenPids[701] = "cron" }, "pids", "701 (cron)", "drover run"},
		{"a port is taken", nothing, func(p *target) { p.network.Ports = []workerapi.Listener{{Proto: "tcp6", Address: "::", Port: 6379}} }, "ports", "tcp port 6379 is taken here, on ::", "address of its own"},
		{"an address of the source's", func(i *workerapi.Inventory) { i.Listeners[0].Address = "10.0.0.1" }, nil, "ports", "10.0.0.1, which this host does not have", "all addresses"},
		{"no link for the address", withAddress, func(p *target) { p.network.LinkErr = "no link of this host has an address in the subnet" }, "address", "no link", "10.0.0.0/24"},
		{"the source's answer does not arrive", withAddress, func(p *target) { p.network.Unheard = true }, "address", "does not answer from alpha", "same Ethernet segment"},
		{"the address is the host's own", withAddress, func(p *target) { p.network.Addrs[netip.MustParseAddr("10.0.0.50")] = true }, "address", "this host's own", "take it off"},
		{"a capability that the worker has not", func(i *workerapi.Inventory) { i.Processes[0].Caps |= capabilitySet("SYS_MODULE") }, nil, "capabilities",
			"process 700 (redis-server) holds CAP_SYS_MODULE, which", "CapabilityBoundingSet=CAP_SYS_MODULE to"},
		{"one that the tree may still gain", func(i *workerapi.Inventory) { i.Processes[0].Bounds = ^uint64(0) >> 23 }, nil, "capabilities",
			"process 700 (redis-server) may gain CAP_LINUX_IMMUTABLE, CAP_NET_BROADCAST", "CapabilityBoundingSet=CAP_LINUX_IMMUTABLE CAP_NET_BROADCAST"},
		{"a worker that CRIU cannot restore under", nothing, func(p *target) { p.machine.Caps &^= capabilitySet("SYS_TIME", "MKNOD") }, "worker",
			"the worker here lacks CAP_SYS_TIME (a service's clocks go on where they were, in a time namespace), CAP_MKNOD (", "CapabilityBoundingSet=CAP_SYS_TIME CAP_MKNOD to"},
		{"a fenced copy in its unit", func(i *workerapi.Inventory) { i.Unit = "redis.service" }, func(p *target) {
			p.machine.Workloads = []workload.Status{{Name: "redis", State: workload.Fenced}}
			p.services.Unit.Cgroup, p.services.Unit.Runs = "/system.slice/redis.service", true
		}, "name", "fenced", "drover rm redis --host beta"},
		{"another machine has the address", withAddress, func(p *target) { p.network.Holders = []net.HardwareAddr{{2, 0, 0, 0, 0, 9}} }, "address", "answered for by 02:00:00:00:00:09, which is not alpha", "find who has it"},
	} {
		p := fitting()
		if c.place != nil {
			c.place(&p)
		}
		var no []workerapi.Finding
		for _, f := range checkLiveTarget(tree(c.inv), p) {
			if f.Verdict == workerapi.NoGo {
				no = append(no, f)
			}
		}
		if len(no) != 1 || no[0].Check != c.check || !strings.Contains(no[0].Detail, c.detail) || !strings.Contains(no[0].Mend, c.fix) {
			t.Errorf("%s: got %+v, want one NO-GO on %s with %q, fixed by %q", c.why, no, c.check, c.detail, c.fix)
		}
	}
}

func TestWhatIsDifferentButDoesNotMatterIsGo(t *testing.T) {
	for _, c := range []struct {
		why   string
		inv   func(*workerapi.Inventory)
		place func(*target)
		check string
		says  string
	}{
		{"a namesake that has exited", nil, func(p *target) { p.machine.Workloads = []workload.Status{{Name: "redis", State: workload.Exited}} }, "name", "no service of that name"},
		{"a host that withholds CAP_SYS_RESOURCE", nil, func(p *target) { p.machine.Caps &^= capabilitySet("SYS_RESOURCE") }, "capabilities", "has every capability"},
		{"a disk that is a directory here", func(i *workerapi.Inventory) { i.Mounts = []string{"/usr"} },
			func(p *target) { p.files.Mounts = map[string]sourceMount{"/usr": {Here: true, Fits: true}} }, "files", "here and equal"},
		{"a newer kernel", nil, func(p *target) { p.machine.Facts.Engine.Kernel = "7.0.1" }, "kernel", "not older"},
		{"an older kernel that has all", nil, func(p *target) { p.machine.Facts.Engine.Kernel = "6.1.0" }, "kernel", "nothing that is known to matter"},
		{"fast string instructions", nil, func(p *target) { p.machine.CPU.Features = []string{"avx2", "sse2"} }, "cpu", "does not notice: erms"},
		{"more features", nil, func(p *target) { p.machine.CPU.Features = append(p.machine.CPU.Features, "avx512f") }, "cpu", "all that the source's has"},
		{"taken pids beside a pid namespace of its own", func(i *workerapi.Inventory) { i.OwnPidNS = true }, func(p *target) { p.processes.TakenPids[700] = "cron" }, "pids", "own pid namespace"},
		{"the same port over UDP", nil, func(p *target) {
			p.network.Ports = []workerapi.Listener{{Proto: "udp", Address: "0.0.0.0", Port: 6379}}
		}, "ports", "are free"},
		{"a user that is not known", nil, func(p *target) { p.processes.Users = nil }, "users", "uid 100"},
	} {
		inv, p := tree(), fitting()
		if c.inv != nil {
			c.inv(&inv)
		}
		c.place(&p)
		all := checkLiveTarget(inv, p)
		i := slices.IndexFunc(all, func(f workerapi.Finding) bool { return f.Check == c.check })
		if i < 0 || all[i].Verdict != workerapi.Go || !strings.Contains(all[i].Detail, c.says) {
			t.Errorf("%s: got %+v, want GO on %s with %q", c.why, all, c.check, c.says)
		}
		if f, no := find(all, c.check, workerapi.NoGo); no {
			t.Errorf("%s: %+v", c.why, f)
		}
	}
}

func TestManyFilesThatDifferDoNotDrownTheRest(t *testing.T) {
	inv := tree(func(i *workerapi.Inventory) {
		for range 100 {
			i.Files = append(i.Files, workerapi.File{Path: "/nowhere", Mode: unix.S_IFREG})
		}
	})
	var files []workerapi.Finding
	for _, f := range checkLiveTarget(inv, fitting()) {
		if f.Check == "files" {
			files = append(files, f)
		}
	}
	if len(files) != 21 || !strings.Contains(files[20].Detail, "80 more files differ") {
		t.Errorf("%d findings, the last %+v", len(files), files[len(files)-1])
	}
}

// oldCRIU gives a host the features that a probe of Debian 12's CRIU reports.
func oldCRIU(f *engine.Features) {
	f.Version = "3.17.1"
	f.Unfit = "CRIU 3.17.1 at /usr/sbin/criu is too old"
}
