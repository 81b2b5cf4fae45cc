package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/transfer/link"
)

const (
	drover         = "/usr/local/bin/drover"
	coordinatorDir = "/var/lib/drover-coordinator"
	recordDir      = coordinatorDir + "/record"
	clientDir      = "/root/.config/drover"
	workerDir      = "/var/lib/drover"
	configDir      = "/etc/drover"
	pallas         = "10.77.0.90"
)

// live has everything happen that a cluster records, and keeps it: first a log from its first entry on, then a snapshot with what came after it.
func (k *keeper) live(ctx context.Context) error {
	for _, part := range []struct {
		what string
		do   func(context.Context) error
	}{
		{"people, tokens and hosts", k.people},
		{"workloads", k.workloads},
		{"migrations", k.migrations},
		{"labels, groups and a maintenance", k.unlessFirst(k.fleet)},
		{"restore points", k.unlessFirst(k.points)},
		{"older and off-site points", k.sinceThird(k.history)},
		{"services, a set and a network", k.sinceThird(k.services)},
		{"revisions and roles", k.sinceFourth(k.revisions)},
		{"a host that is lost", k.lostHost},
		{"plans", k.plans},
		{"lists in JSON", k.sinceFourth(k.lists)},
		{"the authority's key", k.keys},
		{"moves that have not ended", k.unfinished},
		{"a snapshot", k.snapshot},
	} {
		fmt.Println(part.what)
		if err := part.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", part.what, err)
		}
	}
	return nil
}

func (k *keeper) people(ctx context.Context) error {
	return k.sh(ctx, `
		for name in alice bob; do
			ssh-keygen -q -t ed25519 -N '' -f /root/$name
			drover operator set $name --role operator --key /root/$name.pub
		done
		drover rm operator/bob
		drover token new --ttl 720h
		drover host limit alpha 100MB
		drover cordon gamma
		drover uncordon gamma`)
}

func (k *keeper) workloads(ctx context.Context) error {
	withFiles := ""
	if !k.first() {
		withFiles = small + " --volume /srv/restored:/data"
		if err := fillVolume(ctx, k.Workers[0], "/srv/restored"); err != nil {
			return err
		}
	}
	err := k.sh(ctx, `
		drover run still --host alpha -- still
		drover run ended --host alpha -- false
		drover run removed --host alpha -- sleep infinity
		drover rm removed --force
		drover run restored --host alpha`+withFiles+` -- still
		drover checkpoint restored --dir /var/tmp/checkpoint --final-state dead
		drover restore restored --host alpha --dir /var/tmp/checkpoint`)
	if err != nil {
		return err
	}
	if _, err := k.Workers[0].Run(ctx, "sh", "-c", "rm /var/tmp/checkpoint/*.log"); err != nil { // no part of it, and wordy
		return err
	}
	return k.keep(ctx, "checkpoint", k.Workers[0].Host, "", "", "/var/tmp/checkpoint")
}

// slowly has a move last for as long as somebody needs to do something to it.
const slowly = " --bandwidth 200KB --compression none --detach\n"

func (k *keeper) migrations(ctx context.Context) error {
	err := k.sh(ctx, `
		drover run walker --host alpha -- dirtier -memory 4M -working-set 64K -rate 100
		drover migrate walker --to beta --probation 100ms
		drover migrate walker --to alpha --probation 100ms
		drover migrate walker --to beta`+slowly+`
		drover limit walker 100KB
		drover abort walker
		drover migrate walker --to beta --probation 1m --detach`)
	if err != nil {
		return err
	}
	if err := k.reaches(ctx, "walker", migration.Released); err != nil {
		return err
	}
	// It dies on the target while the source is still held, and is taken back. Its init may take the rest along first.
	if _, err := k.Workers[1].Run(ctx, "sh", "-c", "kill -9 $(cat $(find /sys/fs/cgroup/drover/walker -name cgroup.procs)) || true"); err != nil {
		return err
	}
	return k.reaches(ctx, "walker", migration.RolledBack)
}

// lostHost has a host disappear in the middle of a move, and somebody say so.
func (k *keeper) lostHost(ctx context.Context) error {
	if err := k.sh(ctx, "drover migrate walker --to gamma"+slowly); err != nil {
		return err
	}
	if err := k.reaches(ctx, "walker", migration.Copying); err != nil {
		return err
	}
	if err := k.Workers[2].Kill(ctx); err != nil {
		return err
	}
	if err := k.unlessFirst(k.notified)(ctx); err != nil {
		return err
	}
	err := k.sh(ctx, `
		drover abort walker --detach
		until drover resolve walker --target-is-dead --vouch gamma --reason 'its power was cut'; do sleep 1; done`)
	if err == nil && !k.first() {
		err = k.sh(ctx, "until drover recover recovered --off gamma --reason 'its power was cut'; do sleep 1; done")
	}
	if err != nil {
		return err
	}
	// A release that knows local state removes a silent host only with --off.
	return k.sh(ctx, `
		off=$(drover list --help | grep -qw local && echo --off || true)
		until drover rm host/gamma $off; do sleep 1; done`)
}

func (k *keeper) plans(ctx context.Context) error {
	return k.sh(ctx, `
		drover apply - <<- END || [ $? = 1 ] # what has ended cannot be moved
			name: friday
			migrations:
			  - {workload: still, to: beta, options: {probation: 100ms}}
			  - {workload: ended, to: beta}
		END
		drover watch still || [ $? = 3 ] # it has ended
		drover migrate still --to alpha --probation 100ms
		drover drain beta --at +700h
		drover drain alpha --cron '0 3 1 1 *'
		drover plan cancel drain-alpha
		drover uncordon alpha
		drover uncordon beta`)
}

// keys changes the authority's key.
func (k *keeper) keys(ctx context.Context) error {
	var s api.ClusterStatus
	if err := k.JSON(ctx, &s, "cluster", "rotate-keys"); err != nil {
		return err
	}
	file := k.Coordinators[0].Path(clientDir + "/client.yaml")
	client, err := configs.LoadClient(file, nil)
	if err != nil {
		return err
	}
	var trusted []string
	for _, key := range s.Keys {
		trusted = append(trusted, key.Key)
	}
	client.Authority = strings.Join(trusted, "\n")
	if err := errors.Join(os.Remove(file), configs.Write(file, "keep", &client)); err != nil {
		return err
	}
	return k.sh(ctx, `
		until drover cluster rotate-keys --switch; do sleep 1; done
		until drover cluster rotate-keys --retire; do sleep 1; done`)
}

// unfinished kills all daemons while one tree is copied and another one stands frozen, keeps what is on the disks, and starts them again.
func (k *keeper) unfinished(ctx context.Context) error {
	first, source, target := k.Coordinators[0], k.Workers[0], k.Workers[1]
	if err := source.Link().Set(host.Shape{Rate: 10 * host.Mbit}); err != nil {
		return err
	}
	err := k.sh(ctx, `
		drover run frozen --host alpha -- dirtier -memory 8M -working-set 8M -rate 100000
		drover migrate walker --to beta`+slowly+`
		drover migrate frozen --to beta --max-rounds 1 --compression none --detach`)
	if err != nil {
		return err
	}
	if err := k.reaches(ctx, "frozen", migration.Frozen); err != nil {
		return err
	}
	daemons := []*cluster.Member{first, source, target}
	err = errors.Join( // without a coordinator the tree stays frozen once it is dumped
		first.Daemon.Kill(ctx),
		k.holds(ctx, source.Path(workerDir+"/journal"), `"frozen-\w+","step":"freeze","done":true`),
		source.Daemon.Kill(ctx), target.Daemon.Kill(ctx),
	)
	err = errors.Join(err,
		k.keep(ctx, "coordinator", first.Host, "record", recordDir, coordinatorDir, configDir, clientDir),
		k.keep(ctx, "source", source.Host, "journal", workerDir+"/journal", withoutPoints(source)...),
		k.keep(ctx, "target", target.Host, "journal", workerDir+"/journal", withoutPoints(target)...),
		k.unlessFirst(k.lostJournal)(ctx),
		source.Link().Set(host.Shape{}),
	)
	for _, m := range daemons {
		err = errors.Join(err, m.Restart(ctx))
	}
	if err != nil {
		return err
	}
	return k.sh(ctx, `
		for name in walker frozen; do
			until drover abort $name || [ $? = 4 ]; do sleep 1; done # or it is too late for that
		done`)
}

// withoutPoints returns the paths of a worker's configuration and state. Restore points have archives of their own.
func withoutPoints(worker *cluster.Member) []string {
	paths := []string{configDir}
	all, _ := filepath.Glob(worker.Path(workerDir) + "/*") // the pattern is well formed
	for _, path := range all {
		if name := filepath.Base(path); name != "points" {
			paths = append(paths, workerDir+"/"+name)
		}
	}
	return paths
}

// snapshot has a second coordinator join when the first has dropped the beginning of its log: it gets a snapshot. It goes on alone, so that its
// record can be opened without the other one.
func (k *keeper) snapshot(ctx context.Context) error {
	for range 3 { // a log keeps its last 10240 entries
		if err := k.fill(ctx, 4200); err != nil {
			return err
		}
	}
	second, err := k.Bed.Host(ctx, "pallas", host.Options{Address: pallas + "/24"})
	if err != nil {
		return err
	}
	var t api.Token
	err = errors.Join(second.Install(k.Coordinators[0].Path(drover), drover), k.JSON(ctx, &t, "token", "new", "--role", "coordinator"))
	if err != nil {
		return err
	}
	if _, err := second.Run(ctx, drover, "join", "--token", t.Token, "--role", "coordinator", "--advertise", pallas+":7201"); err != nil {
		return err
	}
	daemon, err := second.Start(ctx, "drover", []string{drover, "coordinator"})
	if err != nil {
		return err
	}
	err = k.sh(ctx, `
		export DROVER_COORDINATORS=`+pallas+`:7201
		until drover rm coordinator/ceres --yes; do sleep 1; done
		drover run late --host alpha -- false
		drover rm ended
		drover migrate still --to beta --probation 100ms`)
	if err != nil {
		return err
	}
	if err := daemon.Kill(ctx); err != nil {
		return err
	}
	return k.keep(ctx, "snapshot", second, "record", recordDir, recordDir)
}

// fill writes that many entries to the log and returns when a new snapshot stands for them.
func (k *keeper) fill(ctx context.Context, entries int) error {
	first := k.Coordinators[0]
	client, err := configs.LoadClient(first.Path(clientDir+"/client.yaml"), nil)
	if err != nil {
		return err
	}
	trust, err := pki.ParseTrust(client.Authority)
	if err != nil {
		return err
	}
	dial := func(ctx context.Context, address string) (net.Conn, error) { return first.Dial(ctx, "tcp", address) }
	pool := link.NewPoolFor(link.AsOperator(trust, first.Path(clientDir+"/operator.key")), link.WithDial(dial))
	defer pool.Close()
	c := api.NewClient(pool.HTTP(client.Coordinators[0], pki.RoleCoordinator))
	had := k.snapshots()
	all, limited := errgroup.WithContext(ctx)
	all.SetLimit(64)
	for n := range entries {
		all.Go(func() error { _, err := c.LimitHost(limited, "alpha", int64(n+1)*1e6); return err })
	}
	if err := all.Wait(); err != nil {
		return err
	}
	return k.await(ctx, "a snapshot", func() bool { return k.snapshots() != had })
}

// snapshots names the first coordinator's snapshots that are finished.
func (k *keeper) snapshots() string {
	finished, _ := filepath.Glob(k.Coordinators[0].Path(recordDir) + "/snapshots/*/meta.sha256") // the pattern is well formed
	return strings.Join(finished, " ")
}

// sh runs a script on the first coordinator's host, as an operator would.
func (k *keeper) sh(ctx context.Context, script string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	_, err := k.Coordinators[0].Run(ctx, "sh", "-ec", k.spelled(script))
	return err
}

// reaches returns when a workload's newest migration is in that phase.
func (k *keeper) reaches(ctx context.Context, workload string, p migration.Phase) error {
	return k.await(ctx, fmt.Sprintf("the migration of %s to be %s", workload, p), func() bool {
		var all []api.Migration
		return k.JSON(ctx, &all, k.words("list moves "+workload)...) == nil && len(all) > 0 && all[0].Phase == p
	})
}

func (k *keeper) await(ctx context.Context, what string, holds func() bool) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for !holds() {
		select {
		case <-ctx.Done():
			return errs.New(errs.Timeout, "wait for %s: %w", what, ctx.Err())
		case <-time.After(50 * time.Millisecond):
		}
	}
	return nil
}
