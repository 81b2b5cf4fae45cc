package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/kubelab"
)

// fourth reports whether the release is the fourth one or later, which has what this file and output.go use.
func (k *keeper) fourth() bool { return k.release.Format >= 9 }

// sinceFourth returns do, or for an earlier release a function that does nothing.
func (k *keeper) sinceFourth(do func(context.Context) error) func(context.Context) error {
	if !k.fourth() {
		return func(context.Context) error { return nil }
	}
	return do
}

// revisions records a changed spec, and an operator who may only move pods.
func (k *keeper) revisions(ctx context.Context) error {
	return k.sh(ctx, `
		ssh-keygen -q -t ed25519 -N '' -f /root/kube
		drover operator set kube --role pods --key /root/kube.pub
		drover run revised --host alpha`+small+` -- still
		drover update revised --restart always`)
}

// clusterOfExtras keeps what drover stores beside CRIU's images and beside a service's record.
func (k *keeper) clusterOfExtras(ctx context.Context) error {
	o := cluster.Options{Drover: k.drover, Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}, Systemd: true, With: []string{"docker"}}
	return k.in(ctx, o, func(ctx context.Context) error { return errors.Join(k.extras(ctx), k.hidden(ctx)) })
}

// extras keeps the checkpoints of a process with images of drover's own, of a unit with a job, and of a compose
// project's container. It also keeps the job's state, a lease and the count of soft reboots.
func (k *keeper) extras(ctx context.Context) error {
	source := k.Workers[0]
	// Images name the source of each mount, and that of docker's directory is a path of this machine.
	_, err := source.Run(ctx, "sh", "-ec", unitFunction+`
		umount /var/lib/docker; mount -t tmpfs docker /var/lib/docker
		mkdir -p /srv/holder /srv/blog `+checkpointDir+`
		printf 'SQLite format 3\0' >/srv/holder/db; truncate -s 512 /srv/holder/db
		echo MOOD=calm >/etc/default/tended
		unit tended still 'EnvironmentFile=/etc/default/tended\nStateDirectory=tended'
		echo '0 0 1 7 * root tar cf /dev/null /var/lib/tended' >/etc/cron.d/tended
		systemctl start docker
		tar -c /usr/local/bin/still /usr/local/bin/ties | docker import - still
		cd /srv/blog
		cat >compose.yaml <<- END
			services:
			  web: {image: still, network_mode: none, command: [/usr/local/bin/still]}
			  setup: {image: still, network_mode: none, command: [/usr/local/bin/ties, map, /missing]}
		END
		docker compose up --detach 2>&1
		docker wait blog-setup-1`)
	if err != nil {
		return err
	}
	err = k.sh(ctx, `
		drover run holder --host alpha --volume /srv/holder:/data`+small+` -- ties queue letters ipc k terminal /dev/ptmx database /data/db
		drover adopt tended --unit tended --host alpha --volume /var/lib/tended --job '/etc/cron.d/tended#tar'
		drover adopt blog --container docker:blog-web-1 --host alpha
		for name in holder tended blog; do drover checkpoint $name --dir `+checkpointDir+`/$name; done
		drover run leased --host alpha --address 10.77.0.52/24`+small+` -- still
		drover protect leased --every 24h --to beta --auto --lease 5m
		drover protect tended --every 24h --to beta`)
	if err != nil {
		return err
	}
	const lease, attached = runDir + "/leases/leased.json", workerDir + "/workloads/tended/attached.json"
	if err := errors.Join(k.holds(ctx, source.Path(lease), `"id":[1-9]`), k.holds(ctx, source.Path(attached), `"protected":true`)); err != nil {
		return err
	}
	if _, err := source.Run(ctx, "sh", "-c", "rm -f "+checkpointDir+"/*/*.log"); err != nil { // no part of them, and wordy
		return err
	}
	return k.keep(ctx, "extras", source.Host, "", "", checkpointDir, lease, attached, runDir+"/boot.json")
}

// hidden keeps the images of the connections and forks that a move hides from CRIU.
func (k *keeper) hidden(ctx context.Context) error {
	const address = "10.77.0.53"
	err := k.sh(ctx, `drover run crowd --host alpha --address `+address+`/24 -- perl -MIO::Socket::INET -e '
		for (1..24) { sleep unless fork }
		$door = IO::Socket::INET->new(LocalPort => 7000, Listen => 128);
		push @clients, scalar $door->accept while 1'`)
	if err != nil {
		return err
	}
	const connected = "/var/tmp/connected"
	first := k.Coordinators[0]
	clients, err := first.Start(ctx, "clients", []string{"perl", "-MIO::Socket::INET", "-e", `
		until (@all == 100) { push @all, IO::Socket::INET->new("` + address + `:7000") || () }
		system "echo yes >` + connected + `"; sleep`})
	if err != nil {
		return err
	}
	if err := k.holds(ctx, first.Path(connected), "yes"); err != nil {
		return err
	}
	const images = runDir + "/images/crowd/"
	contents, err := k.catch(func() error {
		if err := k.sh(ctx, "drover migrate crowd --to beta --probation 1s --detach"); err != nil {
			return err
		}
		return k.reaches(ctx, "crowd", migration.Done)
	}, fleeting{k.Workers[1], images + "drover-carried.img"}, fleeting{k.Workers[1], images + "drover-clones.img"})
	if err := errors.Join(err, clients.Kill(ctx)); err != nil {
		return err
	}
	return k.pack("hidden", contents)
}

// claim keeps every state of the claims and pods while a pod moves with a claim that is copied.
func (k *keeper) claim(ctx context.Context, l *kubelab.Lab) error {
	if err := errors.Join(l.LocalVolumes(ctx, 2), l.Apply(ctx, kubelab.Database(kubelab.LocalClass))); err != nil {
		return err
	}
	if err := l.Await(ctx, "kubectl rollout status statefulset/db --timeout 10s"); err != nil {
		return err
	}
	said, err := l.Shell(ctx, `
		kubectl get pvc --watch -o json >claims.json 2>&1 & claims=$!
		kubectl get pods --selector app=db --watch -o json >pods.json 2>&1 & trap "kill $claims $!" EXIT
		kubectl drover migrate db-0`)
	if err != nil {
		return fmt.Errorf("%w: %s", err, said)
	}
	home := l.Control.Path("/root")
	return k.pack("claim", map[string]string{"claims.json": filepath.Join(home, "claims.json"), "pods.json": filepath.Join(home, "pods.json")})
}
