package main

import (
	"context"
	"errors"
	"fmt"

	"drover/testenv/cluster"
)

const outputDir = "/var/tmp/output"

// printsFunction defines a shell function that runs drover with --json. Its first argument names the file that gets the
// output, one for each type of value. The command may fail, as health does, but must print something.
const printsFunction = `mkdir -p ` + outputDir + `
prints() {
	file=` + outputDir + `/$1.json; shift
	drover --json "$@" >/var/tmp/printed || true
	[ -s /var/tmp/printed ] || { echo "drover $* has printed nothing" >&2; return 1; }
	cat /var/tmp/printed >>$file
}
`

// lists keeps what the commands that change nothing print about the cluster in which everything has happened.
func (k *keeper) lists(ctx context.Context) error {
	err := k.sh(ctx, printsFunction+`
		prints version version
		prints status status
		prints health health
		prints top top --once
		for kind in services hosts moves plans maintenances groups networks operators drills; do prints list-$kind list $kind; done
		prints points list points guarded
		prints points list points aged
		for name in still ended guarded leased held recovered routed front; do prints service show service/$name; done
		prints host show host/beta
		prints plan show plan/friday
		prints maintenance show maintenance/patch
		for name in still walker front; do prints explain explain $name; done
		prints explain-code explain host-silent`)
	if err != nil {
		return err
	}
	return k.pack("lists", map[string]string{".": k.Coordinators[0].Path(outputDir)})
}

// clusterOfCommands keeps what the other commands print.
func (k *keeper) clusterOfCommands(ctx context.Context) error {
	o := cluster.Options{Drover: k.drover, Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}, Systemd: true}
	return k.in(ctx, o, func(ctx context.Context) error {
		source := k.Workers[0]
		_, err := source.Run(ctx, "sh", "-ec", unitFunction+"unit unit still")
		if err := errors.Join(err, fillVolume(ctx, source, "/srv/web")); err != nil {
			return err
		}
		for _, script := range []string{serviceCommands, pointCommands, fleetCommands, clusterCommands} {
			if err := k.sh(ctx, printsFunction+script); err != nil {
				return fmt.Errorf("print JSON: %w", err)
			}
		}
		return k.pack("commands", map[string]string{".": k.Coordinators[0].Path(outputDir)})
	})
}

const serviceCommands = `
	prints discover discover
	prints ok-to-stop ok-to-stop alpha
	prints service adopt unit --unit unit --host alpha
	prints prepare prepare beta --dry-run
	prints release release unit
	prints service run web --host alpha --address 10.77.0.54/24 --volume /srv/web:/data --label tier=web -- still
	prints update update web --restart always
	prints service stop web
	prints service start web
	prints service restart web
	prints doctor doctor web --to beta
	prints migrate migrate web --to beta --probation 100ms
	move=$(grep -o '"id":"web-[a-z0-9]*"' /var/tmp/printed | head -1 | cut -d'"' -f4)
	prints move show $move
	prints prove prove $move
	prints migrate migrate web --to alpha --mode cold --probation 100ms
	prints checkpoint checkpoint web --dir /var/tmp/checkpoint
	drover show service/missing --json 2>` + outputDir + `/error.json || true`

const pointCommands = `
	prints service protect web --every 24h --keep 1x1d --to beta
	prints points list points web
	prints points-ls points ls web --recursive
	prints points-verify points verify web
	prints drill drill web
	prints list-drills list drills web
	prints service unprotect web`

const fleetCommands = `
	prints label label host alpha rack=a1
	prints group group set front --apart rack --moving 1
	prints network network add inner 10.88.0.0/16
	prints plan-limit plan limit 20
	prints host host limit alpha 100MB
	prints host-keep host keep alpha unit
	prints unmanaged cluster unmanaged
	prints cordon cordon beta
	prints cordon uncordon beta
	prints drain-dry-run drain alpha --dry-run
	prints maintenance maintain alpha --name patch --do true --no-reboot --dry-run
	prints drain drain alpha --probation 100ms
	prints return-dry-run return alpha --dry-run
	prints rm rm web --force`

const clusterCommands = `
	prints token token new --ttl 1s
	ssh-keygen -q -t ed25519 -N '' -f /root/alice
	prints list-operators operator set alice --role operator --key /root/alice.pub
	prints backup cluster backup /var/tmp/home.backup
	prints unknown unknown
	prints config-check config check /etc/drover/coordinator.yaml
	prints status cluster rotate-keys`
