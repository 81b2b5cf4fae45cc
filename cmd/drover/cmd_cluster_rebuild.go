package main

import (
	"cmp"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/cmd/drover/internal/setup"
	"drover/configs"
	"drover/coordinator"
	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
)

var pageClusterRebuild = page{
	use:   "rebuild",
	short: "make this coordinator the only one after the majority is lost",
	long: `Makes this machine's coordinator the only one of a cluster whose majority is gone for good. It also corrects a sole coordinator whose directory is an old copy. Stop the coordinator first, and start it afterwards. Run the command as root or as the coordinator's user.

Every other coordinator and every host must answer, or be named by --off. That is your word that the machine is switched off. If it is false, services can run twice.

The old coordinators are fenced first: the hosts refuse them from then on. Then the record is corrected by what the hosts have done, since it may lack the last decisions. Hosts that are off are removed, and their services are lost until drover recover brings them back. Unfinished plans and maintenances are removed.`,
	example: `drover cluster rebuild --off c1,c2,alpha --dry-run
drover cluster rebuild --off c1,c2,alpha --reason "fire in room 2"`,
	exits: exits{
		errs.NotFound: "this machine is no coordinator",
		errs.Conflict: "its coordinator still runs",
		errs.Refused:  "the majority is not lost, or a machine neither answers nor is named by --off",
	},
	local: true,
}

func (a *app) cmdClusterRebuild() *cobra.Command {
	var flags rebuildFlags
	cmd := a.command(pageClusterRebuild, nil)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		o, err := flags.options(a, cmd, true)
		if err != nil {
			return err
		}
		cfg, err := configs.LoadCoordinator(a.daemonFile(coordinatorFile), cmd.Flags())
		if err != nil {
			return err
		}
		own, err := a.stoppedCoordinator(cfg)
		if err != nil {
			return err
		}
		report, err := coordinator.Rebuild(cmd.Context(), own, o)
		if err != nil {
			return err
		}
		return a.Show(rebuildView(report))
	}
	flags.add(cmd, "; it opens the keys of restore points that the record lacks")
	return cmd
}

// rebuildFlags are the flags of the commands that correct a record by what the hosts have.
type rebuildFlags struct {
	coordinator.RebuildOptions
	hosts []string
	key   recoveryKeyFlag
}

func (f *rebuildFlags) add(cmd *cobra.Command, ofKey string) {
	defaults := configs.DefaultCoordinator()
	configs.Flags(cmd.Flags(), &defaults)
	cmd.Flags().StringSliceVar(&f.Off, "off", nil, "coordinator or host that is switched off; may be repeated, or a list")
	cmd.Flags().StringVar(&f.Reason, "reason", "", "how you know that; it stays in the record")
	cmd.Flags().BoolVar(&f.DryRun, "dry-run", false, "show what would change, and change nothing")
	cmd.Flags().StringSliceVar(&f.hosts, "host", nil, "NAME=ADDRESS of a host that the record lacks, or has at another address; may be repeated")
	f.key.add(cmd, ofKey)
}

func (f *rebuildFlags) options(a *app, cmd *cobra.Command, needsReason bool) (o coordinator.RebuildOptions, err error) {
	if o = f.RebuildOptions; needsReason && o.Reason == "" && !o.DryRun || len(o.Reason) > api.MaxReason {
		return o, badUse(cmd, "--reason must say in at most %d bytes how you know that the machines are off", api.MaxReason)
	}
	o.By, o.Hosts = cmp.Or(os.Getenv("SUDO_USER"), userName()), map[string]string{}
	for _, host := range f.hosts {
		name, address, _ := strings.Cut(host, "=")
		if name == "" || address == "" {
			return o, badUse(cmd, "--host %q is not NAME=ADDRESS", host)
		}
		if _, _, err := net.SplitHostPort(address); err != nil {
			_, port, _ := net.SplitHostPort(configs.DefaultWorker().Listen)
			address = net.JoinHostPort(strings.Trim(address, "[]"), port)
		}
		o.Hosts[name] = address
	}
	o.RecoveryKey, err = f.key.load(a)
	return o, err
}

// stoppedCoordinator loads the configuration of this machine's coordinator. If run as root, it switches to the user who
// owns the state directory, so that the daemon can read what is written there.
func (a *app) stoppedCoordinator(cfg configs.Coordinator) (own coordinator.Config, err error) {
	identity, err := pki.LoadGenuine(cfg.IdentityDir())
	if err != nil {
		return own, notAMember(err, "run this on the machine of a coordinator")
	}
	own = coordinator.Config{
		Name: identity.Name, Advertise: cfg.Address(), DataDir: cfg.StateDir, Witness: cfg.Witness(), Log: cfg.Log.Logger(a.err),
	}
	if own.Authority, _, err = setup.LoadAuthorities(cfg.AuthorityFile()); err != nil {
		return own, err
	}
	var st syscall.Stat_t
	if err = syscall.Stat(cfg.StateDir, &st); err == nil && os.Geteuid() == 0 && st.Uid != 0 {
		err = cmp.Or(syscall.Setgroups(nil), syscall.Setgid(int(st.Gid)), syscall.Setuid(int(st.Uid)))
	}
	if err != nil {
		return own, errs.New(errs.Failed, "become the owner of %s: %w", cfg.StateDir, err)
	}
	own.Identity, err = own.Authority.Renew(identity)
	return own, err
}

type rebuildView coordinator.RebuildReport

func (v rebuildView) WriteText(w io.Writer) {
	for _, change := range v.Changes {
		fmt.Fprintln(w, change)
	}
	if v.DryRun {
		fmt.Fprintf(w, "\ndry run: nothing was changed; the log of %s ends at entry %d\n", v.Coordinator, v.Index)
		return
	}
	fmt.Fprintf(w, "\n%s is the only coordinator now, of %s\n", v.Coordinator, render.Plural(v.Hosts, "host"))
	fmt.Fprint(w, "\nnext:\n  start the coordinator\n  drover list\n  drover list operators\n"+
		"  drover token new --role coordinator\n")
}
