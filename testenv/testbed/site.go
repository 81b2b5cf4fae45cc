package main

import (
	"context"
	"fmt"

	"drover/testenv/cluster"
	"drover/testenv/patchday"
)

// installSite starts a web shop on the first worker's host, without drover, and gives every worker's host updates for
// apt. The other hosts get neither the shop's code nor its unit.
func installSite(ctx context.Context, c *cluster.Cluster) error {
	fleet := patchday.Fleet{Site: c.Workers[0].Host}
	for _, m := range c.Workers {
		fleet.Hosts = append(fleet.Hosts, m.Host)
	}
	say("start a web shop on " + fleet.Site.Name)
	if err := fleet.InstallSite(ctx, patchday.LabAddress+"/24"); err != nil {
		return err
	}
	say("offer updates to apt")
	if err := fleet.Offer(ctx, 0); err != nil {
		return err
	}
	return patchday.InstallVisit(c.Coordinators[0].Host)
}

// howToSite says how to use a lab with a site.
func howToSite(c *cluster.Cluster, name string) string {
	return fmt.Sprintf(`
The lab is up. %[4]s runs a web shop at %[5]s, and %[3]s the coordinator. In another terminal:
  drover() { %[1]s exec %[2]s %[3]s drover "$@"; }
  visit() { %[1]s exec %[2]s %[3]s visit; }
  drover discover
  %[1]s exec %[2]s %[4]s bash     # a shell on a host
  %[1]s power %[2]s off %[4]s     # cuts its power; "on" boots it
It stays open until ctrl-C.
`, calledAs(), name, c.Coordinators[0].Name, c.Workers[0].Name, patchday.LabAddress)
}
