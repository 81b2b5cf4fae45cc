package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/labels"
	"drover/internal/workload"
)

var pageAdopt = page{
	use:   "adopt NAME",
	short: "take a tree that runs already as a workload",
	long: `Takes a process tree that runs on a host already as a workload called NAME. It stays as it is, in the host's namespaces, and is put into a cgroup of its own so that it can be frozen as a whole.

Exactly one of --pid, --cgroup, --unit and --container says which tree. drover's own processes, kernel threads and the host's first process are refused.

A unit of systemd goes on under systemd, and moves with it: the target's systemd takes it over as the unit of that name, which is to be there. On the source nothing starts it then, neither Restart=, a boot nor a timer, until the workload is back or was removed. docs/services.md says what moves how. Trees of other service managers (docker, supervisord, runit, s6) are refused: they would start a second copy.

A container of root's podman moves with its image, its writable layer and its named volumes. The target's podman then has it under the same id and name, and the source's has it no more. docs/containers.md says what moves how, and which containers are refused.

A tree in the host's namespaces can only move where its pids, ports and files are free and the same; drover doctor says so beforehand. Directories that are its own, as /var/lib/NAME, move along, and the doctor names them. What it writes elsewhere stays behind, unless the directory is a --volume. With --address, an address of the host that belongs to the tree moves along.`,
	example: `drover adopt db --pid 4711 --host alpha
drover adopt web --unit nginx.service --address 10.0.0.51/24 --volume /srv/pages`,
	exits: exits{
		errs.NotFound: "there is no such host, process, cgroup, unit or container",
		errs.Conflict: "there is another workload of that name, or the tree is one already",
		errs.Refused:  "that tree cannot be adopted: a kernel thread, one of drover's own, another service manager's, or a container that could not move",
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
		if err != nil {
			return err
		}
		for _, note := range w.Status.Notes {
			a.say("note: %s", note)
		}
		return a.show(workloadView(w))
	})
	addLabels(cmd, &labelled)
	flags := cmd.Flags()
	flags.StringVar(&group, "group", "", groupUsage)
	flags.StringVar(&host, "host", "", "host that the tree runs on; else this machine, by its worker's name")
	flags.IntVar(&spec.Find.Pid, "pid", 0, "the tree's root, as its host sees it")
	flags.StringVar(&spec.Find.Cgroup, "cgroup", "", "cgroup v2 path below the mount point; its topmost process is the root")
	flags.StringVar(&spec.Find.Unit, "unit", "", "systemd unit, as postgresql@17-main.service; its main process is the root")
	flags.StringVar(&spec.Find.Container, "container", "", "running container, as podman:NAME or podman:ID")
	flags.StringArrayVar(&dirs, "volume", nil, "DIRECTORY[:shared], a directory of the host that the tree writes to; carried with it unless shared; may be repeated")
	flags.BoolVar(&noFind, "no-find-volumes", false, "carry only what --volume names; do not look for directories that belong to the tree")
	flags.StringVar(&spec.Address, "address", "", "address of the host that belongs to the tree, as 10.0.0.51/24")
	flags.StringVar(&spec.Link, "link", "", "the host's interface that --address lives on; else the one that has it")
	return cmd
}

// thisHost is the name that this machine's worker goes by.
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
