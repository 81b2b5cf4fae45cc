package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/labels"
	"drover/internal/workload"
)

var pageAdopt = page{
	use:   "adopt NAME",
	short: "manage a running process tree as a workload",
	long: `Registers a running process tree as the workload NAME. The tree stays in its namespaces and is placed in its own cgroup, so that it can be frozen as a whole.

Select the tree with exactly one of --pid, --cgroup, --unit and --container. drover refuses its own processes, kernel threads and the host's init. It also refuses trees managed by docker, supervisord, runit or s6, which would start a second copy after a move.

A systemd unit stays under systemd. After a move the target's systemd manages it under the same name, so install the unit there. On the source the unit cannot be started until the workload returns or is removed. See docs/services.md.

A rootful podman container moves with its image, writable layer and named volumes, and keeps its ID and name. See docs/containers.md.

A tree in the host's namespaces needs a target where its pids and ports are free and its files are identical; drover doctor checks this. Its own directories, such as /var/lib/NAME, move with it. Name any other directory that it writes to with --volume.`,
	example: `drover adopt db --pid 4711 --host alpha
drover adopt web --unit nginx.service --address 10.0.0.51/24 --volume /srv/pages`,
	exits: exits{
		errs.NotFound: "there is no such host, process, cgroup, unit or container",
		errs.Conflict: "the name is taken, or the tree is already a workload",
		errs.Refused:  "the tree is a kernel thread, part of drover, under another service manager, or an unsupported container",
	},
}

func (a *app) cmdAdopt() *cobra.Command {
	spec := workload.Spec{Kind: workload.Adopt}
	var host, group string
	var dirs []string
	var noFind bool
	var labelled labels.Set
	cmd := a.command(pageAdopt, nil)
	cmd.PreRunE = func(_ *cobra.Command, args []string) (err error) {
		spec.Name = args[0]
		spec.Volumes, spec.FindVolumes = nil, !noFind
		for _, text := range dirs {
			dir, shared := strings.CutSuffix(text, ":shared")
			dir = withoutSlash(dir)
			spec.Volumes = append(spec.Volumes, workload.Volume{Host: dir, Inside: dir, Shared: shared})
		}
		if err := spec.Validate(); err != nil {
			return err
		}
		if host == "" {
			host, err = thisHost()
		}
		return err
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, _ string) error {
		w, err := start(ctx, c, api.RunRequest{Spec: spec, Host: host, Group: group, Labels: labelled})
		if errs.KindOf(err) == errs.NotFound && errs.NextOf(err) == "drover hosts" && !cmd.Flags().Changed("host") {
			return errs.New(errs.NotFound, "%w", err).WithNext("add --host, with the host that runs the tree")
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
	flags := cmd.Flags()
	flags.StringVar(&group, "group", "", groupUsage)
	flags.StringVar(&host, "host", "", "host that runs the tree (default: this machine)")
	flags.IntVar(&spec.Find.Pid, "pid", 0, "pid of the tree's root process, as seen on the host")
	flags.StringVar(&spec.Find.Cgroup, "cgroup", "", "cgroup v2 path below the mount point; its topmost process is the root")
	flags.StringVar(&spec.Find.Unit, "unit", "", "systemd unit, such as postgresql@17-main.service; its main process is the root")
	flags.StringVar(&spec.Find.Container, "container", "", "running container, as podman:NAME or podman:ID")
	flags.StringArrayVar(&dirs, "volume", nil, "host directory that the tree writes to, as DIRECTORY[:shared]; moves with the tree unless shared (repeatable)")
	flags.BoolVar(&noFind, "no-find-volumes", false, "do not detect the tree's directories; move only those named by --volume")
	flags.StringVar(&spec.Address, "address", "", "host address that moves with the tree, such as 10.0.0.51/24")
	flags.StringVar(&spec.Link, "link", "", "host interface for --address (default: the one that has the address)")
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
