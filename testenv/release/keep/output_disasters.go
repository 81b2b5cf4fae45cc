package main

import (
	"context"
	"errors"
	"strings"

	"drover/coordinator/api"
	"drover/testenv/cluster"
)

// clusterOfDisasters keeps what the commands print that follow the loss of a host, of a coordinator, and of all coordinators.
func (k *keeper) clusterOfDisasters(ctx context.Context) error {
	o := cluster.Options{Drover: k.drover, Coordinators: []string{"ceres", "pallas"}, Workers: []string{"alpha", "beta"}}
	return k.in(ctx, o, func(ctx context.Context) error {
		for _, disaster := range []func(context.Context) error{k.printRecoveries, k.printRebuild, k.printRestore, k.printTakeOver} {
			if err := disaster(ctx); err != nil {
				return err
			}
		}
		return k.pack("disasters", map[string]string{".": k.Coordinators[0].Path(outputDir)})
	})
}

func (k *keeper) printRecoveries(ctx context.Context) error {
	err := k.sh(ctx, `
		for name in one site rest; do
			drover run $name --host alpha -- still
			drover protect $name --every 24h --to beta
		done`)
	if err != nil {
		return err
	}
	if err := k.Workers[0].Kill(ctx); err != nil {
		return err
	}
	return k.sh(ctx, printsFunction+`
		until drover recover one --off alpha --dry-run; do sleep 1; done
		echo 'groups: [{name: first, workloads: [site]}]' >/var/tmp/site.yaml
		prints recover-dry-run recover --host alpha --off alpha --dry-run
		prints recover recover one --off alpha --reason fire
		prints recover-site recover /var/tmp/site.yaml --off alpha --reason fire
		prints recover-host recover --host alpha --off alpha --reason fire`)
}

func (k *keeper) printRebuild(ctx context.Context) error {
	survivor := k.Coordinators[0]
	if err := errors.Join(k.Coordinators[1].Kill(ctx), survivor.Daemon.Kill(ctx)); err != nil {
		return err
	}
	if err := k.sh(ctx, printsFunction+"prints rebuild cluster rebuild --off pallas,alpha --reason fire"); err != nil {
		return err
	}
	return survivor.Restart(ctx)
}

// These are arguments of the commands that make the first coordinator's machine a coordinator again.
const (
	withKey         = " --recovery-key /var/tmp/recovery.key"
	wipeCoordinator = "rm -rf " + coordinatorDir + " /etc/drover/coordinator.yaml\n"
)

// identity returns the flags that give a member its name, and its address with that port.
func identity(m *cluster.Member, port string) string {
	ip, _, _ := strings.Cut(m.Options.Address, "/")
	return " --name " + m.Name + " --advertise " + ip + ":" + port
}

func (k *keeper) printRestore(ctx context.Context) error {
	first := k.Coordinators[0]
	err := k.sh(ctx, `
		cp `+clientDir+`/recovery.key /var/tmp
		until drover cluster backup /var/tmp/home.backup; do sleep 1; done`)
	if err := errors.Join(err, first.Daemon.Kill(ctx)); err != nil {
		return err
	}
	return k.sh(ctx, printsFunction+wipeCoordinator+
		"prints cluster-restore cluster restore /var/tmp/home.backup --off ceres,alpha --reason fire"+withKey+identity(first, "7201"))
}

func (k *keeper) printTakeOver(ctx context.Context) error {
	first, survivor := k.Coordinators[0], k.Workers[1]
	err := k.sh(ctx, wipeCoordinator+"rm -rf "+clientDir+"\ndrover cluster init anew --operator admin"+withKey+identity(first, "7201"))
	if err != nil {
		return err
	}
	if err := errors.Join(first.Restart(ctx), survivor.Daemon.Kill(ctx)); err != nil {
		return err
	}
	var token api.Token
	if err := k.await(ctx, "a token", func() bool { return k.JSON(ctx, &token, "token", "new") == nil }); err != nil {
		return err
	}
	join := "cd " + workerDir + "; rm -rf identity generation; drover join --token $0" + identity(survivor, "7202")
	if _, err := survivor.Run(ctx, "sh", "-ec", join, token.Token); err != nil {
		return err
	}
	if err := k.restart(ctx, survivor); err != nil {
		return err
	}
	return k.sh(ctx, printsFunction+`
		prints unknown unknown
		prints take-over take-over --all --off alpha --reason fire`+withKey)
}
