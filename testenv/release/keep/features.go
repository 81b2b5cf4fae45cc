package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/release"
)

// small leaves a tree with one process and a few pages of memory.
const small = " --no-init"

// keyless is the last commit whose coordinators order restore points without a key. A release stores plain points only
// under such a coordinator.
const keyless = "0a9b941fa8b906e14747c24c0033db2a37b6d104"

// unlessFirst returns do, or for the first release a function that does nothing.
func (k *keeper) unlessFirst(do func(context.Context) error) func(context.Context) error {
	if k.first() {
		return func(context.Context) error { return nil }
	}
	return do
}

// fillVolume writes the files that tests look for in checkpoints and restore points.
func fillVolume(ctx context.Context, m *cluster.Member, dir string) error {
	_, err := m.Run(ctx, "sh", "-ec", `mkdir -p "$0/deep"; cd "$0"; echo first >deep/note; ln -s deep/note link`, dir)
	return err
}

// fleet records what operators of many hosts use, and has a move set a directory aside.
func (k *keeper) fleet(ctx context.Context) error {
	if err := errors.Join(fillVolume(ctx, k.Workers[0], "/srv/diary"), fillVolume(ctx, k.Workers[1], "/srv/diary")); err != nil {
		return err
	}
	if _, err := k.Workers[1].Run(ctx, "sh", "-c", "echo other >/srv/diary/deep/note"); err != nil {
		return err
	}
	return k.sh(ctx, `
		drover label host alpha beta rack=a1
		drover group set front --apart rack --moving 1
		drover plan limit 20
		drover run diary --host alpha --label tier=web --group front --volume /srv/diary:/data -- still
		drover migrate diary --to beta --probation 100ms
		drover run drained --host gamma -- still
		drover maintain gamma --name patch --do true --no-reboot --probation 100ms
		drover maintain beta --name yearly --do true --no-reboot --detach --window "$(date -u -d '+3 days' +%a) 02:00-06:00 UTC"
		drover maintenance pause yearly`)
}

// points protects workloads in every way, and keeps the encrypted points of one.
func (k *keeper) points(ctx context.Context) error {
	if err := k.guarded(ctx, "points", small); err != nil {
		return err
	}
	return k.sh(ctx, `
		drover protect guarded --reset --every 24h --keep 1x1d --to beta
		drover drill guarded
		drover run leased --host alpha`+small+` -- still
		drover protect leased --every 24h --to beta --auto --lease 5m
		drover run held --host alpha --address 10.77.0.50/24`+small+` -- still
		drover protect held --every 24h --to beta --hold-output
		drover run recovered --host gamma`+small+` -- still
		drover protect recovered --every 24h --to beta`)
}

// guarded keeps the points of a workload as a crash leaves them: an older one, a base, and a log in which a file changes.
func (k *keeper) guarded(ctx context.Context, archive, flags string) error {
	source, store := k.Workers[0], k.Workers[1]
	if err := fillVolume(ctx, source, "/srv/guarded"); err != nil {
		return err
	}
	err := k.sh(ctx, `
		drover run guarded --host alpha --volume /srv/guarded:/data`+flags+` -- still remembered
		drover protect guarded --every 2s --keep 1x1d --to beta`)
	if err != nil {
		return err
	}
	if _, err := source.Run(ctx, "sh", "-c", "echo second >/srv/guarded/deep/note"); err != nil {
		return err
	}
	var listed api.PointList
	changed := time.Now()
	err = k.await(ctx, "a point with the changed file", func() bool {
		return k.JSON(ctx, &listed, k.words("list points guarded")...) == nil && len(listed.Points) > 1 && listed.Points[0].Time.After(changed.Add(time.Second))
	})
	if err != nil {
		return err
	}
	if err := source.Daemon.Kill(ctx); err != nil {
		return err
	}
	list := filepath.Join(k.scratch, "points.json")
	text, err := k.Drover(ctx, k.words("list points guarded --json")...)
	if err := errors.Join(err, os.WriteFile(list, []byte(text), 0o600), store.Daemon.Kill(ctx)); err != nil {
		return err
	}
	// The second copy is not marked as whole, so a worker removes it when it starts. It would only take room.
	_, err = store.Run(ctx, "sh", "-ec", `for copy in "$0"/a "$0"/b; do [ -e "$copy/point.json" ] || rm -rf "$copy"; done`, workerDir+"/points/guarded")
	if err != nil {
		return err
	}
	contents := onHost(store.Host, workerDir+"/points")
	contents["points.json"] = list
	return errors.Join(k.pack(archive, contents), k.restart(ctx, source, store))
}

// restart starts workers again, and returns when the coordinator has heard of them.
func (k *keeper) restart(ctx context.Context, workers ...*cluster.Member) error {
	for _, w := range workers {
		since := time.Now()
		if err := w.Restart(ctx); err != nil {
			return err
		}
		err := k.await(ctx, w.Name+" to be back", func() bool {
			var h api.Host
			return k.JSON(ctx, &h, "show", "host/"+w.Name) == nil && h.Facts.Started.After(since) && h.Facts.Engine.Version != ""
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// notified keeps the state of a notifier that cannot deliver that a host is silent, and mutes that problem.
func (k *keeper) notified(ctx context.Context) error {
	const state = "/var/tmp/notify.json"
	first := k.Coordinators[0]
	notifier, err := first.Start(ctx, "notify", []string{drover, "notify", "--every", "1s", "--state", state, "--command", "false"})
	if err != nil {
		return err
	}
	if err := k.holds(ctx, first.Path(state), "host-silent"); err != nil {
		return err
	}
	if err := errors.Join(notifier.Kill(ctx), k.keep(ctx, "notify", first.Host, "", "", state)); err != nil {
		return err
	}
	return k.sh(ctx, "drover mute host-silent 720h")
}

// holds returns when a file has a match of the regular expression.
func (k *keeper) holds(ctx context.Context, file, pattern string) error {
	wanted := regexp.MustCompile(pattern)
	return k.await(ctx, fmt.Sprintf("%s in %s", pattern, file), func() bool {
		content, _ := os.ReadFile(file) // it may not exist yet
		return wanted.Match(content)
	})
}

// lostJournal starts the source of unfinished moves without its journal, and keeps the new one. The daemons are down.
func (k *keeper) lostJournal(ctx context.Context) error {
	const journal = workerDir + "/journal"
	source := k.Workers[0]
	if err := errors.Join(os.Remove(source.Path(journal)), source.Restart(ctx)); err != nil {
		return err
	}
	if err := errors.Join(k.holds(ctx, source.Path(journal), `"frozen":\{`), source.Daemon.Kill(ctx)); err != nil {
		return err
	}
	return k.keep(ctx, "found", source.Host, "journal", journal, journal)
}

// keylessCluster keeps plain restore points.
func (k *keeper) keylessCluster(ctx context.Context) error {
	older, err := release.Build(ctx, keyless, release.Drover)
	if err != nil {
		return err
	}
	return k.in(ctx, cluster.Options{Drover: older, Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}}, k.plainPoints)
}

// rebuiltCluster keeps a service, and what a rebuild stores.
func (k *keeper) rebuiltCluster(ctx context.Context) error {
	o := cluster.Options{Drover: k.drover, Coordinators: []string{"ceres", "pallas"}, Workers: []string{"alpha", "beta"}, Systemd: true}
	return k.in(ctx, o, func(ctx context.Context) error {
		if err := k.service(ctx); err != nil {
			return fmt.Errorf("a service: %w", err)
		}
		return k.rebuild(ctx)
	})
}

// plainPoints upgrades only the workers, and keeps the points that they store.
func (k *keeper) plainPoints(ctx context.Context) error {
	for _, w := range k.Workers {
		if err := errors.Join(w.Daemon.Kill(ctx), w.Install(k.drover, drover), k.restart(ctx, w)); err != nil {
			return err
		}
	}
	return k.guarded(ctx, "plain-points", "") // that coordinator knows no init
}

// service adopts a unit of systemd.
func (k *keeper) service(ctx context.Context) error {
	source := k.Workers[0]
	_, err := source.Run(ctx, "sh", "-ec", `
		printf '[Service]\nExecStart=/usr/local/bin/still\nRestart=always\n' >/etc/systemd/system/still.service
		systemctl daemon-reload
		systemctl start still`)
	if err != nil {
		return err
	}
	if err := k.sh(ctx, "drover adopt unit --unit still.service --host alpha"); err != nil {
		return err
	}
	return k.keep(ctx, "service", source.Host, "", "", workerDir+"/workloads")
}

// rebuild makes the first coordinator the only one, and has the second come back.
func (k *keeper) rebuild(ctx context.Context) error {
	survivor, lost := k.Coordinators[0], k.Coordinators[1]
	if err := errors.Join(lost.Daemon.Kill(ctx), survivor.Daemon.Kill(ctx)); err != nil {
		return err
	}
	if err := k.sh(ctx, "drover cluster rebuild --off pallas --reason 'fire in room 2'"); err != nil {
		return err
	}
	if err := errors.Join(survivor.Restart(ctx), lost.Restart(ctx)); err != nil {
		return err
	}
	if err := errors.Join(k.holds(ctx, lost.Path(coordinatorDir+"/replaced"), "\n"), survivor.Daemon.Kill(ctx)); err != nil {
		return err
	}
	contents := onHost(lost.Host, coordinatorDir+"/replaced")
	contents[workerDir[1:]+"/generation"] = k.Workers[0].Path(workerDir + "/generation")
	return errors.Join(k.pack("replaced", contents), k.keep(ctx, "rebuilt", survivor.Host, "record", recordDir, recordDir))
}
