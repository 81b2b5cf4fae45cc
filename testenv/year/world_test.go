package year

import (
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/internal/wait"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/release"
	"drover/testenv/s3model"
	"drover/testenv/year/script"
)

const (
	program     = fixture.Program
	ledger      = "/usr/local/bin/ledger"
	daemonLog   = "/var/log/drover.log"
	operatorDir = "/root/.config/drover"
	recoveryKey = "/root/recovery.key"
	deskAddress = "10.77.0.40"
)

// world is a cluster with its workloads, their clients, and an operator at a desk.
type world struct {
	manager string // of the container
	compose bool   // the container is a service of a project
	version int    // of the project's last update
	routed  bool   // see inNetwork
	old     bool   // it has begun under the last release

	guarded sync.Map // when the operator has last closed each workload to the stranger

	t    *testing.T
	ctx  context.Context // ends with the first breach, which is its cause
	stop context.CancelCauseFunc
	bed  *host.Bed
	desk *host.Host // of the operator and the clients; nothing happens to it

	machines, coordinators, workers []*machine
	present                         string       // drover's program
	members                         sync.Mutex   // held by whoever changes the cluster's members
	scratchDirs                     atomic.Int32 // how many were named

	trace      *trace
	record     *record
	intents    *intents
	ever       intents // those that outlast their round
	copies     *copies
	updates    updates
	saved      savedWrite
	bucket     *s3model.Bucket
	clients    []*client
	footprints []footprint
	empty      host.Snapshot // the hosts before the first workload
	background sync.WaitGroup
	devices    []io.Closer // the disks and the bucket

	victims        sync.Map // by verb: who is killed in the next such operation
	failedRestores sync.Map // of this round, by workload: the function that repeats it
}

// breach is a broken rule.
type breach struct {
	rule int // 0 is an event that could not be played
	what string
}

func (b *breach) Error() string {
	if b.rule == 0 {
		return "an event cannot go on: " + b.what
	}
	return fmt.Sprintf("rule %d is broken: %s", b.rule, b.what)
}

// broke ends the run.
func (w *world) broke(rule int, format string, args ...any) {
	if w.ctx.Err() == nil {
		b := &breach{rule, fmt.Sprintf(format, args...)}
		w.trace.note("%v", b)
		w.stop(b)
	}
}

func (w *world) breach() (b *breach) {
	errors.As(context.Cause(w.ctx), &b)
	return b
}

// must ends the run if the test bed has failed.
func (w *world) must(err error) {
	if err != nil {
		w.broke(0, "%v", err)
	}
}

// workerSetUp keeps the worker's log across boots, lets no shutdown wait long for a frozen tree, and installs what a
// maintenance runs. patch upgrades the workloads' package: it replaces their program by a longer file. After
// patch-firmware the host is slow to boot.
const workerSetUp = `mkdir -p /etc/systemd/system/drover-worker.service.d
printf '[Service]\nStandardOutput=append:` + daemonLog + `\n' > /etc/systemd/system/drover-worker.service.d/log.conf
printf '[Unit]\nStartLimitIntervalSec=0\n' > /etc/systemd/system/drover-worker.service.d/limit.conf
mkdir -p /etc/systemd/system.conf.d; printf '[Manager]\nDefaultTimeoutStopSec=10\n' > /etc/systemd/system.conf.d/stop.conf
cd /usr/local/bin
printf '#!/bin/sh -e\ncp ` + ledger + ` ` + ledger + `.$$; echo >> ` + ledger + `.$$; mv ` + ledger + `.$$ ` + ledger + `\n' > patch
printf '#!/bin/sh -e\n/usr/local/bin/patch; systemctl reboot\n' > patch-and-reboot
cp patch-and-reboot patch-firmware
chmod +x patch patch-and-reboot patch-firmware
`

// open makes a world in which all workloads run, under the last release if old is set.
func open(t *testing.T, old bool) *world {
	w := &world{t: t, present: hosttest.Build(t, built.Drover), trace: &trace{counts: map[string]int{}}, record: newRecord(), intents: &intents{}, routed: !old, old: old}
	if w.manager = *manager; old {
		w.manager = "podman"
	}
	if w.compose = w.manager == "compose"; w.compose {
		w.manager = "docker"
	}
	o := cluster.Options{Drover: w.present, Coordinators: script.Coordinators, Workers: script.Workers, Systemd: true, With: []string{w.manager}}
	if w.movesHostAddress() {
		o.WithOn = map[string][]string{addressHost: {"ifupdown"}}
	}
	server := hosttest.Build(t, "./testenv/victims/ledger")
	var err error
	if old {
		o.Drover, err = release.Build(t.Context(), release.Commits[len(release.Commits)-1], release.Drover)
		fixture.Check(t, err)
	}
	w.ctx, w.stop = context.WithCancelCause(t.Context())
	w.bed, err = host.NewBed(w.ctx, "year")
	fixture.Check(t, err)
	t.Cleanup(w.close)
	c := fixture.NewIn(t, w.bed, o)
	for _, m := range c.Members() {
		w.machines = append(w.machines, &machine{Member: m})
	}
	w.coordinators, w.workers = w.machines[:len(c.Coordinators)], w.machines[len(c.Coordinators):]
	fixture.Check(t, w.furnishDesk(o.Drover))
	fixture.Check(t, w.serveBucket())
	for _, m := range w.workers {
		fixture.Check(t, m.Install(server, ledger))
		fixture.Check(t, w.plugDisks(m))
		_, err := m.sh(w.ctx, mountDisks+workerSetUp+unitFiles(w.old)+"systemctl daemon-reload; systemctl restart drover-worker")
		fixture.Check(t, err)
		if w.manager == "docker" {
			hosttest.StartDocker(t, "", m.Host)
		} else if m.Name != "gamma" {
			hosttest.Run(t, m.Host, "systemctl", "enable", "--now", "podman-restart")
		}
	}
	if inCast("box") && !w.compose {
		hosttest.ImageOf(t, w.machine(defined("box").home).Host, w.manager, "ledger", ledger)
	}
	fixture.Check(t, w.strip())
	fixture.Check(t, w.giveHostAddress())
	w.empty, err = w.bed.Snapshot(w.ctx)
	fixture.Check(t, err)

	w.copies = &copies{}
	w.every(100*time.Millisecond, w.watchCopies)
	w.every(100*time.Millisecond, w.bootWhatIsOff)
	w.background.Go(func() { cluster.FollowAnnouncements(w.ctx, w.desk, c.Workers) })
	w.populate(old)
	w.every(time.Second, func() { w.look() })
	return w
}

// furnishDesk gives the operator drover, the administrator's key, the recovery key and the keys of two colleagues.
func (w *world) furnishDesk(drover string) (err error) {
	if w.desk, err = w.bed.Host(w.ctx, "desk", host.Options{Address: deskAddress + "/24"}); err != nil {
		return err
	}
	public, _, _ := ed25519.GenerateKey(nil)
	alice, _ := ssh.NewPublicKey(public)
	return errors.Join(
		w.desk.Install(drover, program),
		w.equipMover(),
		os.CopyFS(w.desk.Path(operatorDir), os.DirFS(w.coordinators[0].Path(operatorDir))),
		os.WriteFile(w.desk.Path("/root/alice.pub"), ssh.MarshalAuthorizedKey(alice), 0o644),
		// A client that has missed the announcement of an address would take half a minute to ask again.
		w.atDesk("chmod -R go= "+operatorDir+"; cp -p "+operatorDir+"/recovery.key "+recoveryKey+` || true
			cd /proc/sys/net/ipv4/neigh/eth0; echo 2000 > base_reachable_time_ms; echo 1 > delay_first_probe_time`),
	)
}

func (w *world) atDesk(script string) error {
	_, err := w.desk.Run(w.ctx, "sh", "-ec", script)
	return err
}

// every calls do in the background, with that rest between two calls.
func (w *world) every(rest time.Duration, do func()) {
	w.background.Go(func() {
		for wait.Sleep(w.ctx, rest) {
			do()
		}
	})
}

// close may be called twice.
func (w *world) close() {
	w.stop(nil)
	w.background.Wait()
	if err := w.bed.Close(); err != nil {
		w.t.Error(err)
	}
	for _, open := range w.devices {
		open.Close()
	}
	w.devices = nil
}

func (w *world) machine(name string) *machine {
	return w.machines[slices.IndexFunc(w.machines, func(m *machine) bool { return m.Name == name })]
}

// within reports whether holds becomes true in that time.
func (w *world) within(limit time.Duration, holds func() bool) bool {
	for began := time.Now(); !holds(); {
		if time.Since(began) > limit || !wait.Sleep(w.ctx, min(100*time.Millisecond+time.Since(began)/10, time.Second)) {
			return false
		}
	}
	return true
}
