package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	"drover/internal/wait"
)

var (
	pageNetworks = page{
		use: "networks", short: "list the cluster's networks",
		long:    `Lists the networks, and each host that does not route them, with the reason.`,
		example: `drover list networks`,
	}
	pageNetworkAdd = page{
		use: "add NAME RANGE", short: "add a network whose addresses can move between any hosts",
		long: `Adds a range of IPv4 or IPv6 addresses that the hosts route to each other through an encrypted tunnel. A service gets one with --network of drover run or drover adopt, and keeps it and its connections wherever it moves. The hosts need no common subnet, only UDP port 7203 between them. They begin to forward packets. A range in which a host has an address or a route is refused.

Without --announce, only services and the workers' hosts reach the range. Other clients connect to any worker's host, at a port that drover run --publish opens on all of them.

With --announce, clients use the addresses themselves. table puts a service's address into a routing table of its host, for BIRD or FRR to export. hook runs the announce_hook of the host's worker, which tells a provider.

Repeating the command changes nothing. See docs/network.md.`,
		example: `drover network add inner 172.16.128.0/20
drover network add dc 192.0.2.0/24 --announce table`,
		exits: exits{errs.Conflict: "the name or a part of the range is in use", errs.Refused: "a host's link is too narrow for --mtu"},
	}
	pageNetworkEncryption = page{
		use: "encryption on|off", short: "switch the encryption of all networks on or off",
		long: `The tunnel between the hosts is encrypted and authenticated with WireGuard. off saves that CPU time, but lets whoever has access to the links between the hosts read and forge the services' traffic. Use it only on links that are private or encrypted already.

Connections stay open, but packets are lost for about a second. All hosts must answer.`,
		example: `drover network encryption off
drover network encryption on`,
		exits: exits{errs.Conflict: "a host does not answer or cannot encrypt, or a service of a network is moving"},
	}
)

const (
	networkUsage  = "cluster network in which it gets an address that moves with it; see drover network add"
	publishUsage  = "port of every worker's host that leads to the service, as [HOSTPORT:]PORT[/udp]; needs --network (repeatable)"
	cutAfterUsage = "reset the connections that still pass through a drained host after this time (default: never)"
)

func (a *app) cmdNetworks() *cobra.Command {
	return a.command(pageNetworks, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		all, err := c.Networks(ctx)
		if err != nil {
			return err
		}
		return a.Show(networksView(all))
	}))
}

func (a *app) cmdNetwork() *cobra.Command {
	family := &cobra.Command{
		Use: "network", Short: "add networks for hosts without a common subnet",
		Long: "See also drover list networks and drover rm network/NAME.",
	}
	family.AddCommand(a.cmdNetworkAdd(), a.cmdNetworkEncryption())
	return family
}

func (a *app) cmdNetworkAdd() *cobra.Command {
	var n routes.Network
	cmd := a.command(pageNetworkAdd, a.ask(func(ctx context.Context, c *cluster, _ []string) error {
		added, err := c.AddNetwork(ctx, n)
		if err != nil {
			return err
		}
		return a.Show(networkView(added))
	}))
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		n.Name = args[0]
		if n.Range, err = netip.ParsePrefix(args[1]); err != nil {
			return badUse(cmd, "%q is not a range of the form 172.16.128.0/20 or fd00:88::/64", args[1])
		}
		return n.Check()
	}
	cmd.Flags().StringVar((*string)(&n.Announce), "announce", "", "how the network outside learns where an address is: table or hook (default: it does not)")
	cmd.Flags().IntVar(&n.MTU, "mtu", 0, "MTU of the services' links (default: the largest that the hosts' links carry, at most 1390)")
	return cmd
}

func (a *app) cmdNetworkEncryption() *cobra.Command {
	cmd := a.command(pageNetworkEncryption, a.ask(func(ctx context.Context, c *cluster, args []string) error {
		encryption := routes.Encryption(args[0])
		if err := c.SetEncryption(ctx, encryption); err != nil {
			return err
		}
		return a.Show(encryptionView{encryption == routes.Encrypted})
	}))
	cmd.PreRunE = func(_ *cobra.Command, args []string) error { return routes.Encryption(args[0]).Check() }
	return cmd
}

type encryptionView struct {
	Encrypted bool `json:"encrypted"`
}

func (v encryptionView) WriteText(w io.Writer) {
	if v.Encrypted {
		fmt.Fprintln(w, "the networks are encrypted")
	} else {
		fmt.Fprintln(w, "the networks are not encrypted; to change that: drover network encryption on")
	}
}

type (
	networkView  api.Network
	networksView []api.Network
)

func (v networkView) WriteText(w io.Writer) { networksView{api.Network(v)}.WriteText(w) }

func (v networksView) WriteText(w io.Writer) {
	if len(v) == 0 {
		render.None(w, "networks", "drover network add --help says how to make one")
		return
	}
	var rows [][]string
	for _, n := range v {
		rows = append(rows, []string{n.Name, n.Range.String(), render.OrDash(string(n.Announce)), strconv.Itoa(n.MTU), strconv.Itoa(n.Workloads)})
	}
	render.Table(w, "NAME RANGE ANNOUNCED MTU SERVICES", rows)
	if v[0].EncryptionWaits != "" {
		fmt.Fprintf(w, "the networks are not encrypted yet: %s\n", render.OneLine(v[0].EncryptionWaits))
	} else {
		encryptionView{v[0].Encrypted}.WriteText(w)
	}
	for _, host := range slices.Sorted(maps.Keys(v[0].Lacking)) { // a host has all networks or none
		fmt.Fprintf(w, "%s does not route the networks: %s\n", host, render.OneLine(v[0].Lacking[host]))
	}
}

// portsFlag collects the values of --publish.
type portsFlag []workload.Port

func (f *portsFlag) Type() string   { return "port" }
func (f *portsFlag) String() string { return "" }

func (f *portsFlag) Set(text string) error {
	p, err := workload.ParsePort(text)
	if err == nil && !slices.Contains(*f, p) {
		*f = append(*f, p)
	}
	return err
}

// printTransit names the connections that still need drained hosts, and says that new ones must go elsewhere.
func (a *app) printTransit(ctx context.Context, c *cluster, hosts []string) {
	if networks, _ := c.Networks(ctx); len(networks) == 0 {
		return
	}
	if all, _ := c.Workloads(ctx); slices.ContainsFunc(all, func(w api.Workload) bool { return len(w.Spec.Publish) > 0 }) {
		a.Say("note: published ports are closed on %s until the cordon is lifted; clients use another host", strings.Join(hosts, ", "))
	}
	for _, host := range hosts {
		all, _ := c.Passing(ctx, host) // drover ok-to-stop says if a host cannot tell
		for _, p := range all {
			if p.Count() > 0 {
				a.Say("note: %s still carries %s of %s; drover drain %[1]s --cut-after 0s resets them", host, render.Plural(p.Count(), "connection"), p.Workload)
			}
		}
	}
}

// cutAfter waits until no connection passes through the hosts or the time is over, and resets those that are left.
func (a *app) cutAfter(ctx context.Context, c *cluster, hosts []string, after time.Duration) error {
	end, said := time.Now().Add(after), 0
	for time.Now().Before(end) {
		left := 0
		for _, host := range hosts {
			all, err := c.Passing(ctx, host)
			if err != nil {
				return err
			}
			for _, p := range all {
				left += p.Count()
			}
		}
		if left == 0 {
			return nil
		}
		if left != said {
			a.Say("waiting for %s to end, until %s", render.Plural(left, "connection"), render.Moment(end))
		}
		if said = left; !wait.Sleep(ctx, min(time.Second, time.Until(end))) {
			return ctx.Err()
		}
	}
	for _, host := range hosts {
		all, err := c.CutPassing(ctx, host)
		if err != nil {
			return err
		}
		for _, p := range all {
			a.Say("reset %s of %s through %s", render.Plural(p.Count(), "connection"), p.Workload, host)
		}
	}
	return nil
}
