package main

import (
	"context"
	"errors"
	"fmt"

	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/patchday"
)

const patchCommand = "apt-get update && apt-get -y dist-upgrade && systemctl reboot"

// patchDay upgrades and reboots two ordinary hosts of a new cluster, while clients check every answer.
func patchDay(ctx context.Context, drover string) (err error) {
	title("Patch day: two hosts with systemd run nginx, an application, redis, PostgreSQL and a program with an io_uring")
	bed, err := host.NewBed(ctx, "patch-day")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bed.Close()) }()
	c, err := cluster.New(ctx, bed, cluster.Options{Drover: drover, Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}, Systemd: true})
	if err != nil {
		return err
	}
	alpha, beta := c.Workers[0].Host, c.Workers[1].Host
	fleet := patchday.Fleet{Hosts: []*host.Host{alpha, beta}, Site: alpha, Ring: beta}
	if err := fleet.Install(ctx); err != nil {
		return err
	}
	if err := fleet.Offer(ctx, 0); err != nil {
		return err
	}
	stop := fleet.AllowReboots(ctx)
	defer func() { err = errors.Join(err, stop()) }()

	d, at := &demo{cluster: c}, patchday.Addresses{Site: "10.77.0.50", Ring: "10.77.0.51"}
	if err := d.print(ctx, "adopt", "--all", "--fallback", "cold", "--address", "nginx="+at.Site+"/24", "--address", "ring="+at.Ring+"/24"); err != nil {
		return err
	}
	clients := patchday.Visit(ctx, c.Coordinators[0].Host, at)
	defer clients.Stop()
	title("Each host is drained, gets newer packages of libc, zlib, nginx, redis, PostgreSQL and CRIU, and is rebooted")
	if err := d.print(ctx, "maintain", "alpha", "beta", "--do", patchCommand); err != nil {
		return err
	}
	title("What the clients saw; only ring, which moved cold, may have had an outage")
	seen, err := clients.Next(ctx)
	for _, s := range seen {
		fmt.Println(s)
	}
	return errors.Join(err, patchday.Judge(seen, 1))
}
