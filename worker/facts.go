package worker

import (
	"context"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"drover/engine/track"
	"drover/internal/crypto/sealed"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// knownHost calls Host after waiting for the engine's first probe.
func (a *Agent) knownHost(ctx context.Context) (workerapi.HostFacts, error) {
	if err := a.engine.await(ctx); err != nil {
		return workerapi.HostFacts{}, err
	}
	return a.Host(ctx)
}

// Host implements workerapi.Calls. It waits only briefly for the engine, because a silent host is declared lost along
// with its trees.
func (a *Agent) Host(ctx context.Context) (workerapi.HostFacts, error) {
	f := workerapi.HostFacts{Name: a.cfg.Name, Address: a.cfg.Advertise, Version: a.cfg.Version, Format: protocol.Current, CPUs: runtime.NumCPU(), Started: a.started}
	f.Booted = booted()
	can := a.engine.soon(ctx)
	f.Engine = can.Features
	if can.err != nil {
		f.Engine.Unfit = can.err.Error()
		f.Engine.Missing = []string{can.err.Error()}
	}
	f.Engine.SoftDirty = false // a peer of protocol.Previous takes true for a worker that uses CRIU's pre-dump
	f.KernelLacks = kernelLacks(f.Engine)
	if f.Engine.Unfit == "" {
		f.Tracker, _ = track.Choose(f.Engine, "") // there is always a default
	}
	var err error
	if f.MemoryTotal, _, err = memory(); err != nil {
		return f, err
	}
	capacity, err := a.Room()
	if err != nil {
		return f, err
	}
	f.MemoryFree = max(0, capacity.Memory)
	f.Kept = a.Kept()
	f.Lean = f.Engine.LazyPages && a.cfg.MemoryLimit == 0
	f.Bridges = true
	f.Pods = unix.Access(workload.PodRuntime, unix.X_OK) == nil
	f.Tunnel, f.Routes = a.router.Report()
	f.Problems = a.drift.All()
	if osfile.DiskIsFull(a.cfg.StateDir) { // first, because the leader keeps only so many
		f.Problems = append([]reason.Reason{osfile.DiskProblem(a.cfg.StateDir, "it cannot record moves, starts or restore points")}, f.Problems...)
	}
	if a.cfg.StoreMemory > 0 || a.cfg.StoreSpill != "" {
		f.Stores = &workerapi.Stores{Limit: a.cfg.StoreMemory, Memory: max(0, capacity.Store), Spill: capacity.Spill}
	}
	id := a.certs.Identity()
	f.CertificateUntil = id.Expires()
	f.Trusts = id.Trust.Fingerprints()
	f.SignedBy = ssh.FingerprintSHA256(id.UserCert.SignatureKey)
	f.Boot = a.boot.ID()
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		first, _, _ := strings.Cut(string(load), " ")
		f.Load1, _ = strconv.ParseFloat(first, 64)
	}
	if f.SetAside, err = a.services.SetAside(); err != nil {
		a.log.Warn("cannot list the directories that are set aside", "error", err)
	}
	f.OldData = a.services.OldData()
	if a.ownsMachine() {
		f.DecisionsSum = a.services.Local().Decisions().Sum()
		f.Undecided = a.services.Local().Undecided()
	}
	f.Points, f.PointsFull = a.pointStore.Summary(), a.pointStore.Full()
	if free, err := diskFree(a.cfg.StateDir); err == nil {
		f.DiskFree = free
	}
	return f, nil
}

// CheckSpill creates the directory Config.StoreSpill and checks that stores can spill to it.
func CheckSpill(dir string) error {
	err := os.MkdirAll(dir, 0o700)
	if err == nil {
		err = sealed.Check(dir)
	}
	return errs.Wrap(err, "let stores spill to a disk (store_spill)")
}

// diskFree returns the free bytes on dir's disk.
func diskFree(dir string) (int64, error) {
	var disk unix.Statfs_t
	if err := unix.Statfs(dir, &disk); err != nil {
		return 0, err
	}
	return int64(disk.Bavail) * disk.Bsize, nil
}

// memoryFree returns the memory available for trees. Reservations are not subtracted.
func (a *Agent) memoryFree() (int64, error) {
	_, free, err := memory()
	return a.limited(free), err
}

func (a *Agent) limited(free int64) int64 {
	if a.cfg.MemoryLimit > 0 {
		return min(free, a.cfg.MemoryLimit)
	}
	return free
}

// memory returns MemTotal and MemAvailable in bytes.
func memory() (total, available int64, err error) {
	info, err := proc.HostMemory()
	if err != nil {
		return 0, 0, errs.New(errs.Failed, "look at the memory: %w", err)
	}
	if info.Value("MemTotal") == "" || info.Value("MemAvailable") == "" {
		return 0, 0, errs.New(errs.Failed, "look at the memory: /proc/meminfo has no MemTotal and MemAvailable")
	}
	return info.Bytes("MemTotal"), info.Bytes("MemAvailable"), nil
}

// booted returns when the host's init was started, or the zero time.
var booted = sync.OnceValue(func() time.Time {
	first, err := proc.Stat(1)
	if err != nil {
		return time.Time{}
	}
	return time.Now().Add(-first.Age()).Truncate(time.Second).UTC()
})
