package main

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
)

var pageAdopt = page{
	use:   "adopt [NAME]",
	short: "let drover manage services that already run",
	long: `Lets drover manage services that already run. Nothing is restarted, and drover release reverses it.

--all adopts every service that drover discover lists, under the name shown there. Those that have to stay on one host become a set: they move, are protected and are recovered together. --address takes SERVICE=ADDRESS or PROJECT=ADDRESS here, once for each service that other machines reach. Services that get the same address become a set.

NAME with --unit or --container adopts one service under that name. NAME alone adopts the compose project of that name, on whichever host runs it.

A service's own directories, such as /var/lib/NAME, move with it. Name any other directory that it writes to with --volume.`,
	more: `A service stays in its namespaces and is placed in its own cgroup, so that it can be frozen as a whole. drover doctor checks it before that.

Repeating the command changes nothing, also after a move. With other volumes or flags it changes the adoption in place.

--all leaves out the services that drover host keep has marked. --group, --label, --fallback and --reset-connections apply to each. See docs/services.md.

--address may be the host's own, so that no client has to change. The host then gets the address in --spare, also for later boots, and all services that listen at the old one become a set. See docs/host-address.md.

A project's containers become the set NAME, with --fallback cold, and those that start later join by themselves. --address goes to one that publishes a port. See docs/containers.md.

Select a single program with exactly one of --pid, --cgroup, --unit and --container. drover refuses its own processes, kernel threads and the host's init. It also refuses programs managed by supervisord, runit or s6, which would start a second copy after a move.

A systemd unit stays under systemd, and drover follows it through restarts and reboots. After a move the target's systemd manages it under the same name; drover prepare installs it there. Its timers, cron entries, settings and scripts follow it. On the source the unit cannot be started until the service returns, or until drover rearm. See docs/systemd.md.

A container of root's docker or podman moves with its image, writable layer and named volumes, and keeps its name. Under docker it gets a new ID. See docs/containers.md.

A service in the host's namespaces needs a target where its ports are free and the files that it has open are identical; drover doctor checks this. Programs and libraries that differ come along.`,
	usual: "all dry-run host unit container address spare volume fallback network publish",
	example: `drover adopt db --pid 4711 --host alpha
drover adopt web --unit nginx.service --address 10.0.0.51/24 --volume /srv/pages
drover adopt --all --address nginx=10.0.0.5/24 --spare 10.0.0.99 --dry-run`,
	exits: exits{
		errs.NotFound: "there is no such host, process, cgroup, unit, container or compose project",
		errs.Conflict: "the name is taken, or the program is adopted already",
		errs.Refused:  "the program is a kernel thread, part of drover, under another service manager, or an unsupported container",
	},
}

func (a *app) cmdAdopt() *cobra.Command {
	var spec workload.Spec
	var tree treeFlags
	var all adoptAll
	var group string
	var labelled labels.Set
	cmd := a.command(pageAdopt, nil)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		if err := cmp.Or(all.check(cmd, args, tree.given.Address), all.spare.check(cmd)); err != nil || all.on || namesProject(cmd) {
			return err
		}
		spec, err = tree.spec(args[0])
		return err
	}
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, args []string) error {
		like := api.RunRequest{Spec: tree.given, Host: tree.host, Group: group, Labels: labelled}
		if all.projectFallback = like.Spec.Fallback; !cmd.Flags().Changed("fallback") {
			all.projectFallback = workload.MoveCold
		}
		if all.on {
			return a.adoptEverything(ctx, c, like, all)
		}
		if like.Spec.Fallback = all.projectFallback; namesProject(cmd) {
			return a.adoptProject(ctx, c, args[0], like, all.spare.Addr)
		}
		w, err := a.runOnce(ctx, c, api.RunRequest{Spec: spec, Host: tree.host, Group: group, Labels: labelled}, all.spare.Addr)
		if errs.Has(err, errs.NoSuchHost) && !cmd.Flags().Changed("host") {
			return errs.New(errs.NotFound, "%w", err).WithNext("add --host, with the host that runs the service")
		}
		if err != nil {
			return err
		}
		for _, note := range w.Status.Notes {
			a.Say("note: %s", note)
		}
		return a.Show(render.Workload(w))
	})
	addLabels(cmd, &labelled)
	tree.add(cmd.Flags())
	all.add(cmd.Flags())
	all.spare.add(cmd)
	cmd.Flags().StringVar(&group, "group", "", groupUsage)
	return cmd
}

// thisHost returns the name of this machine's worker.
func thisHost() (string, error) {
	cfg, err := loadIfThere(workerFile, configs.LoadWorker)
	if err != nil {
		return "", err
	}
	if name := cfg.HostName(); name != "" {
		return name, nil
	}
	return "", errs.New(errs.Invalid, "it is not known which host this machine is").WithNext("say so with --host")
}
