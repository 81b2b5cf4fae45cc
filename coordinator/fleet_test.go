package coordinator

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"runtime/pprof"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/record"
	"drover/engine"
	"drover/internal/crypto/pki"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/internal/wait"
	"drover/testenv/testseed"
	"drover/transfer/link"
	"drover/worker"
	workerapi "drover/worker/api"
)

// manyHosts is three coordinators and many model hosts with ten workloads each. The hosts beat as real ones do, by
// worker over SSH, and every workload's size changes with every beat. The doctor's calls reach them without a wire.
type manyHosts struct {
	*cluster
	hosts   map[string]*modelHost
	dials   atomic.Int64 // connections that hosts have made
	unheard atomic.Int64 // beats that no coordinator took
	stop    func()
}

type modelHost struct {
	workerapi.Calls // the other calls are not made
	id              *pki.Identity
	hb              api.Heartbeat
	exited          atomic.Bool // its first workload
}

func (h *modelHost) Host(context.Context) (workerapi.HostFacts, error) { return h.hb.Facts, nil }

func (h *modelHost) Inspect(_ context.Context, name string) (workerapi.Inventory, error) {
	st := h.hb.Workloads[slices.IndexFunc(h.hb.Workloads, func(st workload.Status) bool { return st.Name == name })]
	return workerapi.Inventory{Workload: name, Host: h.id.Name, Spec: st.Spec, Epoch: st.Epoch, RSS: st.RSS}, nil
}

func (*modelHost) Judge(context.Context, workerapi.Inventory) ([]workerapi.Finding, error) {
	return nil, nil
}

func newModelHost(c *cluster, name string) *modelHost {
	h := &modelHost{id: must(c.authority.NewIdentity(pki.Worker(name), 24*time.Hour))(c.t)}
	h.hb.Facts = workerapi.HostFacts{
		Name: name, Address: name + ":7202", Version: "dev", Format: protocol.Current, Boot: "2b8c1d9a-6f0e-4c7b-9d3a-1f2e3" + name,
		CPUs: 16, MemoryTotal: 64 << 30, MemoryFree: 40 << 30, DiskFree: 1 << 40, Started: time.Now(),
		CertificateUntil: h.id.Expires(), Trusts: h.id.Trust.Fingerprints(), SignedBy: c.authority.Fingerprint(),
		Engine: engine.Features{Engine: "criu", Version: "4.2.1", Path: "/usr/sbin/criu", Kernel: "6.13.0", WPAsync: true},
	}
	for i := range 10 {
		spec := workload.Spec{
			Name: fmt.Sprintf("%s-w%d", name, i), Kind: workload.Run, User: "999:999", Init: true,
			Command: []string{"redis-server", "--dir", "/data"}, Volumes: []workload.Volume{{Host: fmt.Sprint("/srv/", i), Inside: "/data"}},
		}
		h.hb.Workloads = append(h.hb.Workloads, workload.Status{
			Name: spec.Name, Spec: spec, Epoch: 1, State: workload.Running, Pid: 4711, Processes: 3, Threads: 9, RSS: 2 << 30,
			Cgroup: "/sys/fs/cgroup/drover/" + spec.Name, Started: time.Now(),
		})
	}
	return h
}

// newFleet returns when every host pulses.
func newFleet(t *testing.T, hosts int) *manyHosts {
	f := &manyHosts{cluster: newCluster(t, 3), hosts: map[string]*modelHost{}}
	for i := range hosts {
		h := newModelHost(f.cluster, fmt.Sprintf("h-%05d", i))
		f.hosts[h.id.Name] = h
	}
	if hosts > 100 {
		f.plant()
	} else {
		f.enrol()
	}
	ctx, cancel := context.WithCancel(t.Context())
	var beating sync.WaitGroup
	seeds := testseed.Rand(t)
	for _, name := range slices.Sorted(maps.Keys(f.hosts)) {
		draws := rand.New(rand.NewPCG(seeds.Uint64(), 0))
		beating.Go(func() { f.beat(ctx, f.hosts[name], draws) })
	}
	f.stop = func() { cancel(); beating.Wait(); f.close() }
	f.waitFor("all hosts pulse", f.allHeard)
	return f
}

// enrol puts the hosts and their workloads into the record.
func (f *manyHosts) enrol() {
	node := f.leader().node
	for _, h := range f.hosts {
		for _, change := range h.enrolment() {
			must(node.Propose(f.t.Context(), "ada", change))(f.t)
		}
	}
	for _, m := range f.coordinators {
		f.waitFor("all have the record", func() bool { return m.node.Applied() >= node.Applied() })
	}
}

// plant does the same behind the back of Raft, which saves minutes. The race detector would object.
func (f *manyHosts) plant() {
	whole := f.leader().node.View()
	for _, h := range f.hosts {
		for _, change := range h.enrolment() {
			must(0, whole.Apply(whole.Index, must(record.NewCommand("", time.Now(), "ada", protocol.Current, change))(f.t)))(f.t)
		}
		clear(whole.Tokens)
	}
	for _, m := range f.coordinators {
		m.node.Read(func(s *record.State) { *s = *whole.Clone() })
	}
}

func (h *modelHost) enrolment() []record.Change {
	name := h.id.Name
	changes := []record.Change{
		record.TokenNew{Hash: name, Role: pki.RoleWorker, Expires: time.Now().Add(time.Hour)},
		record.HostJoin{Name: name, Address: h.hb.Facts.Address, Token: name, Key: pki.Format(h.id.Signer.PublicKey())},
	}
	for _, st := range h.hb.Workloads {
		changes = append(changes, record.WorkloadAdd{Spec: st.Spec, Owner: name}, record.WorkloadStarted{Name: st.Name, Epoch: 1})
	}
	return changes
}

func (f *manyHosts) beat(ctx context.Context, h *modelHost, draws *rand.Rand) {
	pprof.SetGoroutineLabels(pprof.WithLabels(ctx, pprof.Labels("machine", "hosts")))
	pool := link.NewPool(h.id, link.WithDial(func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := f.net.From(h.id.Name)(ctx, address)
		if err == nil {
			f.dials.Add(1)
		}
		return conn, err
	}))
	defer pool.Close()
	heart := worker.Heart{To: worker.NewUplink(h.id.Name, []string{"c1:7201", "c2:7201", "c3:7201"}, func(address string) api.Coordinator {
		return api.NewClient(pool.HTTP(address, pki.RoleCoordinator))
	})}
	wait.Sleep(ctx, time.Duration(draws.Int64N(int64(time.Second))))
	worker.HeartPace(ctx, func() error {
		hb := h.hb
		hb.Workloads, hb.Facts.Load1 = slices.Clone(hb.Workloads), float64(draws.IntN(400))/100
		for i := range hb.Workloads {
			hb.Workloads[i].RSS += draws.Int64N(1 << 20)
		}
		if h.exited.Load() {
			hb.Workloads[0].State = workload.Exited
		}
		_, _, err := heart.Beat(ctx, hb)
		if err != nil {
			f.unheard.Add(1)
		}
		return err
	})
}

// allHeard says whether somebody leads and has had a pulse of every host.
func (f *manyHosts) allHeard() bool {
	for _, m := range f.coordinators {
		if l := m.lead.Load(); l != nil {
			for name := range f.hosts {
				if l.fleet.Report(name).Pulse == 0 {
					return false
				}
			}
			return true
		}
	}
	return false
}

// powerOff takes a coordinator away so that nobody is told: its connections just fall silent.
func (f *manyHosts) powerOff(m *member) (at time.Time) {
	for name := range f.hosts {
		f.net.Cut(name, m.cfg.Name)
	}
	f.isolate(m)
	stop := f.stop
	f.stop = func() { m.stop(); stop() }
	delete(f.coordinators, m.cfg.Name)
	return time.Now()
}

func (f *manyHosts) isolate(m *member) {
	for name := range f.coordinators {
		f.net.Cut(name, m.cfg.Name)
	}
}

func inFleet(t *testing.T, hosts int, test func(t *testing.T, f *manyHosts)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, hosts)
		defer func() { f.stop() }()
		test(t, f)
	})
}

func TestHostsStayWithTheirCoordinatorsWhenTheLeadChanges(t *testing.T) {
	inFleet(t, 9, func(t *testing.T, f *manyHosts) {
		was, dials, began := f.leader(), f.dials.Load(), time.Now()
		f.isolate(was)
		f.waitFor("it steps down", func() bool { return was.lead.Load() == nil })
		for name := range f.coordinators {
			f.net.Heal(name, was.cfg.Name)
		}
		f.waitFor("a leader hears all", f.allHeard)
		inTime := time.Since(began) < HoldFor-time.Second/4 // an election may need several rounds
		if more := f.dials.Load() - dials; inTime && more > 0 {
			t.Errorf("hosts made %d new connections", more)
		}
		for _, h := range f.hosts {
			h.exited.Store(true)
		}
		for name := range f.hosts {
			f.waitFor("the record learns from pulses", func() bool { return must(was.node.Workload(name + "-w0"))(t).Ended() })
		}
	})
}

func TestHostsLeaveAFollowerThatIsCutOffBeforeTheyCountAsSilent(t *testing.T) {
	inFleet(t, 9, func(t *testing.T, f *manyHosts) {
		l, end := f.leader().lead.Load(), time.Now().Add(2*fleet.Silence)
		f.isolate(f.coordinators["c2"])
		f.waitFor("time passes", func() bool {
			for name := range f.hosts {
				if l.fleet.Silent(name, time.Now()) {
					t.Fatalf("%s is silent", name)
				}
			}
			return time.Now().After(end)
		})
		other := api.NewPulse(1, 0, api.Heartbeat{}, f.hosts["h-00001"].hb)
		if _, err := f.coordinators["c3"].API().Pulse(link.WithPeer(t.Context(), pki.Worker("h-00000")), other); err == nil {
			t.Error("a host has spoken for another")
		}
	})
}
