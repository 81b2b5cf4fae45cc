package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
)

const (
	runDir        = "/run/drover"
	checkpointDir = "/var/tmp/checkpoints"
	offsiteDir    = "/srv/offsite"
)

// third reports whether the release is the third one or later, which has what this file and pods.go use.
func (k *keeper) third() bool { return k.release.Format >= 8 }

// sinceThird returns do, or for an earlier release a function that does nothing.
func (k *keeper) sinceThird(do func(context.Context) error) func(context.Context) error {
	if !k.third() {
		return func(context.Context) error { return nil }
	}
	return do
}

// services records a restart, a set and a cluster network, and keeps a backup and the journal
// of a cold move.
func (k *keeper) services(ctx context.Context) error {
	err := k.sh(ctx, `
		drover network add inner 10.88.0.0/16
		drover run routed --host alpha --network inner --publish 8080`+small+` -- still
		drover run front --host alpha --restart always --fallback cold`+small+` -- still
		drover run back --host alpha`+small+` -- still
		drover restart front
		drover migrate front --to beta --mode cold --probation 100ms`)
	if err != nil {
		return err
	}
	const journal, backup = workerDir + "/journal", "/var/tmp/home.backup"
	if err := k.keep(ctx, "cold", k.Workers[1].Host, "journal", journal, journal); err != nil {
		return err
	}
	err = k.sh(ctx, `
		drover migrate back --to beta --probation 100ms
		drover label service front back drover/set=shop
		drover migrate front --to alpha --probation 100ms
		drover cluster backup `+backup)
	if err != nil {
		return err
	}
	return k.keep(ctx, "backup", k.Coordinators[0].Host, "", "", backup, clientDir+"/recovery.key")
}

// history keeps the points of a workload that has had two epochs and an off-site copy.
func (k *keeper) history(ctx context.Context) error {
	source, store := k.Workers[0], k.Workers[1]
	if err := errors.Join(fillVolume(ctx, source, "/srv/aged"), os.MkdirAll(store.Path(offsiteDir), 0o700)); err != nil {
		return err
	}
	err := k.sh(ctx, `
		drover run aged --host alpha --volume /srv/aged:/data`+small+` -- still
		drover protect aged --every 2s --keep 1x1d --to beta --offsite `+offsiteDir+` --offsite-every 24h
		drover migrate aged --to gamma --probation 100ms`)
	if err != nil {
		return err
	}
	const points = workerDir + "/points/aged"
	if err := k.holds(ctx, store.Path(points+"/last.json"), `"[\d/]+":`); err != nil {
		return err
	}
	// The second copy is marked as unfinished while it is brought up to date. A stopped worker leaves it so.
	err = k.await(ctx, "a packed and an unfinished point", func() bool {
		return hasMatch(store.Path(points)+"/*/packed") && hasMatch(store.Path(points)+"/?/point.json.unfinished")
	})
	if err := errors.Join(err, k.Workers[2].Daemon.Kill(ctx)); err != nil {
		return err
	}
	list := filepath.Join(k.scratch, "points.json")
	text, err := k.Drover(ctx, k.words("list points aged --json")...)
	if err := errors.Join(err, os.WriteFile(list, []byte(text), 0o600), store.Daemon.Kill(ctx)); err != nil {
		return err
	}
	contents := onHost(store.Host, points, offsiteDir)
	contents["points.json"] = list
	if err := errors.Join(k.pack("history", contents), k.restart(ctx, k.Workers[2], store)); err != nil {
		return err
	}
	return k.sh(ctx, `
		drover protect aged --every 24h
		drover migrate aged --to alpha --probation 100ms`)
}

func hasMatch(pattern string) bool {
	found, _ := filepath.Glob(pattern) // the patterns are well formed
	return len(found) > 0
}

// clusterOfKinds keeps what needs systemd or docker.
func (k *keeper) clusterOfKinds(ctx context.Context) error {
	o := cluster.Options{Drover: k.drover, Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}, Systemd: true, With: []string{"docker"}}
	return k.in(ctx, o, func(ctx context.Context) error { return errors.Join(k.checkpoints(ctx), k.set(ctx)) })
}

// unitFunction defines a shell function that starts a unit. Its arguments are the name, the command and more settings.
const unitFunction = `unit() {
	printf "[Service]\nExecStart=/usr/local/bin/$2\n$3\n" >/etc/systemd/system/$1.service
	systemctl daemon-reload; systemctl start $1
}
`

// checkpoints keeps one of each kind that has a version or an image of its own, and the files that they leave on the host.
func (k *keeper) checkpoints(ctx context.Context) error {
	source := k.Workers[0]
	// Images name the source of each mount, and that of docker's directory is a path of this machine.
	_, err := source.Run(ctx, "sh", "-ec", unitFunction+`
		umount /var/lib/docker; mount -t tmpfs docker /var/lib/docker
		mkdir -p /var/cache/nscd /run/nscd `+checkpointDir+`; truncate -s 4096 /var/cache/nscd/passwd /dev/shm/loose
		unit nscd 'ties serve /run/nscd/socket'; until [ -S /run/nscd/socket ]; do sleep 0.1; done
		unit cached 'ties map /var/cache/nscd/passwd call /run/nscd/socket'
		unit hardened still 'MemoryDenyWriteExecute=yes\nProtectSystem=strict'
		unit sharer 'ties segment k write /dev/shm/loose'
		systemctl start docker
		tar -c /usr/local/bin/still | docker import - still
		docker run --detach --name boxed --network none still /usr/local/bin/still`)
	if err != nil {
		return err
	}
	err = k.sh(ctx, `
		drover network add inner 10.88.0.0/16
		drover run routed --host alpha --network inner`+small+` -- still
		drover run ruled --host alpha --address 10.77.0.51/24`+small+` -- still
		drover adopt boxed --container docker:boxed --host alpha
		for name in cached hardened sharer; do drover adopt $name --unit $name --host alpha; done`)
	if err != nil {
		return err
	}
	var ruled api.Workload
	if err := k.JSON(ctx, &ruled, k.words("show service/ruled")...); err != nil {
		return err
	}
	if _, err := source.Run(ctx, "nsenter", "-n", "-t", fmt.Sprint(ruled.Status.Pid), "ip", "route", "add", "blackhole", "192.0.2.0/24"); err != nil {
		return err
	}
	err = k.sh(ctx, "for name in routed ruled boxed cached hardened sharer; do drover checkpoint $name --dir "+checkpointDir+"/$name; done")
	if err != nil {
		return err
	}
	if _, err := source.Run(ctx, "sh", "-c", "rm -f "+checkpointDir+"/*/*.log"); err != nil { // no part of them, and wordy
		return err
	}
	return k.keep(ctx, "checkpoints", source.Host, "", "", checkpointDir, runDir+"/memory-sharer.json", workerDir+"/routes.json")
}

// set keeps the files that exist only while a set moves whose members have a unix connection and a volume in common.
func (k *keeper) set(ctx context.Context) error {
	source := k.Workers[0]
	_, err := source.Run(ctx, "sh", "-ec", unitFunction+`
		mkdir /srv/common; unit server 'ties serve /run/server/socket' RuntimeDirectory=server
		until [ -S /run/server/socket ]; do sleep 0.1; done; unit client 'ties call /run/server/socket'`)
	if err != nil {
		return err
	}
	if err := k.sh(ctx, "for name in server client; do drover adopt $name --unit $name --host alpha --volume /srv/common; done"); err != nil {
		return err
	}
	contents, err := k.catch(func() error {
		if err := k.sh(ctx, "drover migrate server --to beta --with client --probation 20s --detach"); err != nil {
			return err
		}
		if err := k.reaches(ctx, "server", migration.Released); err != nil {
			return err
		}
		// The members stay listed for as long as a workload has their volume.
		err := k.sh(ctx, "drover run stayer --host alpha --volume /srv/common:/data -- still")
		return errors.Join(err, k.reaches(ctx, "server", migration.Done), k.reaches(ctx, "client", migration.Done))
	}, fleeting{k.Workers[1], runDir + "/images/server/drover-pairs.img"}, fleeting{source, workerDir + "/departures.json"})
	if err != nil {
		return err
	}
	return k.pack("set", contents)
}

// fleeting is a pattern of files that a host has only for a while.
type fleeting struct {
	on      *cluster.Member
	pattern string
}

// catch returns the contents of an archive with such files, each as it was largest during a call of do.
func (k *keeper) catch(do func() error, all ...fleeting) (map[string]string, error) {
	done := make(chan error, 1)
	go func() { done <- do() }()
	seen, caught := map[string][]byte{}, map[fleeting]bool{}
	for ; len(done) == 0; time.Sleep(time.Millisecond) {
		for _, f := range all {
			files, _ := filepath.Glob(f.on.Path(f.pattern)) // the patterns are well formed
			for _, file := range files {
				if info, err := os.Lstat(file); err != nil || !info.Mode().IsRegular() {
					continue
				}
				name := strings.TrimPrefix(file, f.on.Path("/")+"/")
				if text, err := os.ReadFile(file); err == nil && len(text) >= len(seen[name]) {
					seen[name], caught[f] = text, true
				}
			}
		}
	}
	err, contents := <-done, map[string]string{}
	for _, f := range all {
		if !caught[f] {
			err = errors.Join(err, errs.New(errs.NotFound, "%s was not seen on %s", f.pattern, f.on.Name).WithNext("run this cluster again"))
		}
	}
	for name, text := range seen {
		contents[name] = filepath.Join(k.scratch, "caught", name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(contents[name]), 0o700), os.WriteFile(contents[name], text, 0o600))
	}
	return contents, err
}
