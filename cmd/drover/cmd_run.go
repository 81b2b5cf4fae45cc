package main

import (
	"context"
	"net/netip"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/definition"
	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
)

var pageRun = page{
	use:   "run NAME -- COMMAND",
	short: "start a service on a host",
	long: `Starts COMMAND as the service NAME, with its own cgroup and its own pid, mount, IPC and UTS namespaces. With --network or --address it also gets a network namespace, and its address and open connections move with it. --address alone needs hosts in one subnet. While it runs or is being restarted, repeating the command changes nothing, also after a move. Use drover update to change it, and drover start once it has ended.

--restart on-failure starts COMMAND again after a crash or a reboot, and always also after it has finished. The delay doubles from 0.25 s to a minute while it keeps ending. After drover stop it stays stopped.

The service ends when COMMAND exits, so run daemons in the foreground. Data that it writes belongs in volumes; mark a volume :shared if all hosts already see the same files.

--env KEY=value is visible in the process list, so pass secrets with --env-file or --env KEY. Operators can read a service's environment; viewers cannot.

Without --user, COMMAND has full root access to its host. The namespaces are not a security boundary.`,
	more: `A lost or removed service of the same name may have left files on another host, or restore points. drover then refuses to start without them, and says where they are. --fresh starts it anyway.

COMMAND runs under a small init that reaps orphans and forwards signals. With --no-init, COMMAND is process 1: it must reap orphans, and receives only the signals that it handles. Use --no-init for an init such as systemd.

io_uring is disabled (ENOSYS), because only a plain, idle ring can move live. Programs fall back to other system calls.

Output goes to files on the host; see drover logs. The service survives a restart of the worker, and its exit status is recorded. A command that ends within 0.1 s is shown as exited; that is no failure of drover run.

The service sees the file systems of its current host, or only --rootfs if given. Its /tmp is private, in memory, and moves with it. See docs/files.md.

Programs, libraries and --rootfs are copied to a target where they differ. An OCI image as --rootfs supplies defaults for the command, user, environment and working directory. See docs/files.md.`,
	usual: "host address network publish volume env env-file user dir restart limit protect rootfs",
	example: `drover run web --address 10.0.0.50/24 -- nginx -g 'daemon off;'
drover run kv --network inner --publish 6379 -- redis-server
drover run cache --host alpha --volume /srv/cache:/data --user 999:999 -- redis-server --dir /data
drover run db --protect 1m --volume /srv/db:/data -- postgres -D /data
drover run job --env SEED=7 --dir /srv/job -- ./work --quiet`,
	exits: exits{
		errs.NotFound: "there is no such host",
		errs.Conflict: "a different service has that name",
		errs.Refused:  "no host can run the service, or its earlier files are elsewhere (see --fresh)",
	},
}

func (a *app) cmdRun() *cobra.Command {
	spec := workload.Spec{Kind: workload.Run}
	var host, group string
	var volumes, vars []string
	var envFile string
	var noInit, ring, noFind, fresh bool
	protect := api.Protection{Copies: 1}
	var labelled labels.Set
	var auto leaseFlags
	cmd := a.command(pageRun, nil)
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, args []string) error {
		w, err := a.runOnce(ctx, c, api.RunRequest{Spec: spec, Host: host, Group: group, Labels: labelled, Fresh: fresh}, netip.Addr{})
		if err != nil {
			return err
		}
		protected := w.Protection != nil && w.Protection.Every == protect.Every
		switch {
		case w.Status.State != workload.Exited:
		case w.Status.End.Restarts():
			a.Say("note: it %s, and is being started again; drover logs %s shows its output", w.Status.End, spec.Name)
		default:
			a.Say("note: it has ended at once; drover logs %s shows its output", spec.Name)
		}
		if w.Status.State == workload.Exited {
			if protect.Every > 0 && !protected {
				return errs.New(errs.Failed, "%s has %s, and is not protected", spec.Name, render.ExitOf(w.Status))
			}
		} else if protect.Every > 0 && (!protected || cmd.Flags().Changed("auto")) {
			if w.Protection != nil {
				protect.With = w.Protection.With
			}
			asked := api.ProtectRequest{Settings: protect, Given: []string{"every", "with"}, Alone: true, NoWait: true}
			for _, flag := range []string{"auto", "lease", "or-files-only"} {
				if cmd.Flags().Changed(flag) {
					asked.Given = append(asked.Given, flag)
				}
			}
			o, err := a.operate(ctx, c, api.OperationRequest{Verb: api.VerbProtect, Target: spec.Name, Protect: asked}, nil)
			if err != nil {
				return errs.New(errs.KindOf(err), "%s runs, and is not protected: %w", spec.Name, err)
			}
			notes := w.Status.Notes
			w = *o.Results()[0].Workload
			w.Status.Notes = notes
		}
		for _, note := range w.Status.Notes {
			a.Say("note: %s", note)
		}
		return a.Show(render.Workload(w))
	})
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		switch dash := cmd.ArgsLenAtDash(); {
		case len(args) == 0 || dash == 0:
			return badUse(cmd, "NAME is missing")
		case len(args) == 1 && spec.Rootfs != "": // an image may have a command
		case dash < 0 || dash == len(args):
			return badUse(cmd, "COMMAND is missing: it stands after --")
		case dash > 1:
			return badUse(cmd, "%q is one argument too many: the command stands after --", args[1])
		}
		spec.Name, spec.Command, spec.Init = args[0], args[1:], !noInit
		spec.Dir = definition.Directory(spec.Dir)
		spec.NoIOUring, spec.FindVolumes = !ring, !noFind
		if spec.Tmp == "" || spec.Run == "" {
			return badUse(cmd, "--tmp and --run need a value: host or own")
		}
		if spec.Rootfs != "" { // the rootfs provides /tmp and /run, unless a flag says otherwise
			spec.Rootfs = definition.Directory(spec.Rootfs)
			for flag, whose := range map[string]*workload.Whose{"tmp": &spec.Tmp, "run": &spec.Run} {
				if !cmd.Flags().Changed(flag) {
					*whose = ""
				}
			}
		}
		if spec.Volumes, err = parseVolumes(volumes, true); err != nil {
			return err
		}
		var warnings []string
		if spec.Env, warnings, err = a.environment(envFile, vars); err != nil {
			return err
		}
		for _, warning := range warnings {
			a.Say("warning: %s", warning)
		}
		if err := auto.apply(&protect); err != nil {
			return err
		}
		if auto.auto && protect.Every == 0 {
			return badUse(cmd, "--auto needs --protect")
		}
		if cmd.Flags().Changed("protect") {
			if err := protect.Check(); err != nil {
				return err
			}
		}
		spec = spec.Addressed(workload.Spec{})
		return spec.Validate()
	}
	addLabels(cmd, &labelled)
	auto.add(cmd)
	flags := cmd.Flags()
	flags.StringVar(&group, "group", "", groupUsage)
	flags.StringVar(&host, "host", "", "host to start on (default: chosen by the cluster)")
	flags.StringVar(&spec.Rootfs, "rootfs", "", "root directory, or OCI image as PATH[:TAG], on the starting host (default: the host's /)")
	flags.StringVar((*string)(&spec.Tmp), "tmp", string(workload.Own), "which /tmp to use: own (in memory, moves with the service) or host")
	flags.StringVar((*string)(&spec.Run), "run", string(workload.Hosts), "which /run to use: host or own (in memory, moves with the service)")
	flags.StringVar(&spec.Address, "address", "", "address that moves with the service, such as 10.0.0.50/24; creates a network namespace")
	flags.StringVar(&spec.Network, "network", "", networkUsage)
	flags.Var((*portsFlag)(&spec.Publish), "publish", publishUsage)
	flags.StringVar(&spec.Gateway, "gateway", "", "default route, with --address")
	flags.StringVar(&spec.Link, "link", "", "host interface for --address (default: the one in the same subnet)")
	flags.StringArrayVar(&volumes, "volume", nil, "host directory or file to mount, as HOST:INSIDE[:ro][:shared]; a missing directory is created; moves with the service unless shared (repeatable)")
	flags.BoolVar(&noFind, "no-find-volumes", false, "take no local files along, and only the volumes that are named")
	flags.StringArrayVar(&vars, "env", nil, "environment variable as KEY=value, or KEY to copy it from your environment (repeatable)")
	flags.StringVar(&envFile, "env-file", "", "file of KEY=value lines, or - for standard input; --env takes precedence")
	flags.StringVar(&spec.User, "user", "", "USER[:GROUP], as names or numbers; names are resolved in the service's root directory (default: the image's user, or 0:0)")
	configs.DurationVar(flags, &protect.Every, "protect", 0, "take restore points at this interval, 1s to 24h; see drover protect")
	flags.Var((*limitsFlag)(&spec.Limits), "limit", "resource limits: any of memory=2GiB,cpu=1.5,pids=500,cpu-weight=200")
	flags.BoolVar(&spec.ResetConnections, "reset-connections", false, resetUsage)
	flags.Var((*fallbackFlag)(&spec.Fallback), "fallback", fallbackUsage)
	flags.Var((*restartFlag)(&spec.Restart), "restart", restartUsage+" (default no)")
	flags.BoolVar(&fresh, "fresh", false, "start although a lost or removed service of this name has files on another host, or restore points")
	flags.BoolVar(&noInit, "no-init", false, "run COMMAND as process 1, without drover's init")
	flags.BoolVar(&ring, "io-uring", false, "allow io_uring; only a plain, idle ring can move live")
	flags.StringVar(&spec.Dir, "dir", "", "working directory inside the root (default /)")
	return cmd
}

func parseVolumes(texts []string, sandboxed bool) (volumes []workload.Volume, _ error) {
	for _, text := range texts {
		v, err := definition.ParseVolume(text, sandboxed)
		if err != nil {
			return nil, err
		}
		volumes = append(volumes, v)
	}
	return volumes, nil
}
