package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/cmd/drover/internal/setup"
	"drover/configs"
	"drover/coordinator"
	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
)

var pageClusterRestore = page{
	use:   "restore FILE",
	short: "make this machine the coordinator, from a backup",
	long: `Makes this machine the only coordinator of a cluster that has lost all of its own. FILE is a backup, or - for standard input. The command writes --state-dir and, unless it exists, the configuration. It overwrites nothing and starts no daemon. The name and the address may be new: the coordinator tells the hosts. The default of --advertise is this machine's name, or its IP address if the backup knows all hosts by theirs.

The backup is first corrected by what the hosts have, as in drover cluster rebuild. A service that has moved or started since stays where it runs. Keys and protections come from the restore points. A service that no host has is lost, and only drover recover brings it back.

Every coordinator and host in the backup must answer or be named by --off. That is your word that the machine is switched off. If it is false, services can run twice. Name hosts that joined after the backup with --host.

If --client-dir has no client.yaml, the command writes one, and gives --operator a new key and the role admin.`,
	example: `drover cluster restore home.backup --recovery-key recovery.key --dry-run
drover cluster restore home.backup --recovery-key recovery.key --off c1,alpha --reason "fire in room 2"`,
	exits: exits{
		errs.NotFound:  "the backup or the key does not exist",
		errs.Conflict:  "--state-dir has another coordinator's files",
		errs.Refused:   "a coordinator answers, or a machine neither answers nor is named by --off",
		errs.Forbidden: "the backup is for another recovery key",
	},
	local: true,
}

func (a *app) cmdClusterRestore() *cobra.Command {
	var flags rebuildFlags
	r := setup.Restoration{Cluster: setup.Cluster{By: "drover cluster restore"}}
	cmd := a.command(pageClusterRestore, nil)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if flags.key.file == "" || flags.key.file == "-" && args[0] == "-" {
			return badUse(cmd, "--recovery-key must name the key's file")
		}
		o, err := flags.options(a, cmd, len(flags.Off) > 0)
		if err != nil {
			return err
		}
		file, existing := a.configPath(coordinatorFile)
		if r.Coordinator, err = configs.LoadCoordinator(existing, cmd.Flags()); err != nil {
			return err
		}
		if existing == "" {
			r.File = file
		}
		if r.ClientDir, err = clientDir(r.ClientDir); err != nil {
			return err
		}
		view := restoreView{Config: file, Client: r.ClientFile(), Operator: r.Operator}
		if there(r.ClientFile()) {
			r.ClientDir, view.Operator = "", ""
		}
		if err := r.Check(); err != nil {
			return err
		}
		backup, err := a.readBackup(args[0], *o.RecoveryKey)
		if err != nil {
			return err
		}
		if r.File != "" && r.Coordinator.Advertise == "" {
			r.Coordinator.Advertise = addressAmong(backup.Record.Hosts, r.Coordinator.Listen)
		}
		view.Cluster, view.Backup, view.Address = backup.Record.Cluster, backup.Time, r.Coordinator.Address()
		a.Say("the backup of %s is from %s; asking its %s", view.Cluster, render.Clock(backup.Time), render.Plural(len(backup.Record.Hosts), "host"))
		ctx, stop := interruptible(cmd.Context())
		defer stop()
		if view.RebuildReport, err = a.restoreCoordinator(ctx, r, backup, o); err == nil && !o.DryRun {
			err = chownToUnit(file, r.Coordinator)
		}
		if err != nil {
			return err
		}
		return a.Show(view)
	}
	flags.add(cmd, "; required")
	adminFlags(cmd, &r.Cluster)
	return cmd
}

// addressAmong returns this machine's address on the way to a cluster's hosts, if they are all known by IP addresses. They
// may then be unable to resolve its name. It returns "" otherwise, or if listen has an address. It sends nothing.
func addressAmong(hosts map[string]record.Host, listen string) (own string) {
	at, port, err := net.SplitHostPort(listen)
	if err != nil || at != "" && !net.ParseIP(at).IsUnspecified() {
		return ""
	}
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		to, err := netip.ParseAddrPort(hosts[name].Address)
		if err != nil {
			return ""
		}
		if conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to)); err == nil {
			ip, _, _ := net.SplitHostPort(conn.LocalAddr().String()) // it has both
			own = cmp.Or(own, net.JoinHostPort(ip, port))
			conn.Close()
		}
	}
	return own
}

func (a *app) readBackup(file string, key recoverykey.Key) (coordinator.Backup, error) {
	from := a.in
	if file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return coordinator.Backup{}, errs.New(errs.NotFound, "read the backup: %w", err)
		}
		defer f.Close()
		from = f
	}
	backup, err := coordinator.ReadBackup(from, key)
	return backup, errs.Wrap(err, "read the backup %s", file)
}

func (a *app) restoreCoordinator(
	ctx context.Context, r setup.Restoration, backup coordinator.Backup, o coordinator.RebuildOptions,
) (report coordinator.RebuildReport, err error) {
	cfg := coordinator.Config{
		Name: r.Coordinator.HostName(), Advertise: r.Coordinator.Address(), DataDir: r.Coordinator.StateDir,
		Witness: r.Coordinator.Witness(), Log: r.Coordinator.Log.Logger(a.err), Authority: backup.Authority,
	}
	if cfg.Identity, err = backup.Identity(cfg.Name); err != nil {
		return report, err
	}
	if o.DryRun {
		return coordinator.Restore(ctx, cfg, backup, nil, o)
	}
	r.Identity, r.Authority, r.Next = cfg.Identity, backup.Authority, backup.Next
	err = r.Create(func(admin *api.Operator) error {
		report, err = coordinator.Restore(ctx, cfg, backup, admin, o)
		return err
	})
	return report, err
}

type restoreView struct {
	coordinator.RebuildReport
	Cluster  string    `json:"cluster"`
	Backup   time.Time `json:"backup"`
	Address  string    `json:"address"`
	Config   string    `json:"config"`
	Client   string    `json:"client"`
	Operator string    `json:"operator,omitempty"` // who has got a new key
}

func (v restoreView) WriteText(w io.Writer) {
	for _, change := range v.Changes {
		fmt.Fprintln(w, change)
	}
	if v.DryRun {
		fmt.Fprint(w, "\ndry run: nothing was changed\n")
		return
	}
	fmt.Fprintf(w, "\n%s at %s is the only coordinator of %s now, with %s\n", v.Coordinator, v.Address, v.Cluster, render.Plural(v.Hosts, "host"))
	if v.Operator != "" {
		fmt.Fprintf(w, "admin %s has a new key; its configuration is %s\n", v.Operator, v.Client)
	} else {
		fmt.Fprintf(w, "%s stays as it is: it must list %s\n", v.Client, v.Address)
	}
	fmt.Fprintf(w, "if hosts cannot reach that address, they stay silent: change advertise in %s, and restart it\n", v.Config)
	fmt.Fprintf(w, "\nnext:\n  %s\n  drover list\n  drover list operators\n", startWith("coordinator", v.Config))
}
