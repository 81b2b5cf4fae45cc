package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"github.com/spf13/cobra"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/labels"
	"drover/internal/workload"
)

var pageRun = page{
	use:   "run NAME -- COMMAND",
	short: "start a workload on a host",
	long: `Starts COMMAND as a workload called NAME: a process tree in pid, mount, ipc and uts namespaces and a cgroup of its own, which drover can move. With --address it has a network namespace too, and the address moves with it, open connections included.

The tree's first process is a small init of drover's, and COMMAND is its child. The init reaps orphans, passes signals on to COMMAND, and ends the tree when COMMAND ends: a daemon must be told to stay in the foreground. With --no-init COMMAND is the first process itself: a signal such as SIGTERM reaches it only if it has a handler, and it must reap what its children leave behind. An init of COMMAND's own, such as systemd, needs --no-init.

The tree is told that the kernel has no io_uring (ENOSYS), because a process that uses it cannot be moved. Programs use other system calls then. With --io-uring it is left on.

The tree's standard output and error go to files on its host (see drover logs). It outlives the worker that started it; when it ends, how it ended is recorded.

The tree sees its host's file systems, each where the host has it: /home, data disks, /run. Its /tmp is its own: empty at the start, in memory, and it moves along. --tmp host gives it the host's, and --run own gives it such a /run. After a move it sees the new host's file systems (docs/volumes.md). With --rootfs it sees that directory alone.

The programs and libraries that the tree uses come along to a host that has other ones, and so does a --rootfs (docs/files.md). An OCI image as --rootfs gives the command, user, environment and working directory that you leave out. What the tree writes belongs into volumes, which are carried along, or are --volume …:shared where every host sees the same files already.

A secret in --env KEY=value stands in the list of processes while drover runs: give it with --env-file, or as --env KEY. Operators see a workload's environment, viewers do not.

Without --user the command is root, and not only in its namespaces: it can get at all that is on its host, as root there can. So can whoever breaks into it.

Running it again with the same arguments changes nothing; a workload of that name that is another one is a conflict.`,
	example: `drover run web --address 10.0.0.50/24 -- nginx -g 'daemon off;'
drover run cache --host alpha --volume /srv/cache:/data --user 999:999 -- redis-server --dir /data
drover run db --protect 1m --volume /srv/db:/data -- postgres -D /data
drover run job --env SEED=7 --dir /srv/job -- ./work --quiet`,
	exits: exits{
		errs.NotFound: "there is no such host",
		errs.Conflict: "there is another workload of that name",
		errs.Refused:  "no host can take it",
	},
}

func (a *app) cmdRun() *cobra.Command {
	spec := workload.Spec{Kind: workload.Run}
	var host, group string
	var volumes, vars []string
	var envFile string
	var noInit, ring, noFind bool
	protect := api.Protection{Copies: 1}
	var labelled labels.Set
	cmd := a.command(pageRun, nil)
	cmd.RunE = a.ask(func(ctx context.Context, c *cluster, args []string) error {
		w, err := start(ctx, c, api.RunRequest{Spec: spec, Host: host, Group: group, Labels: labelled})
		if err != nil {
			return err
		}
		if protect.Every > 0 && (w.Protection == nil || w.Protection.Every != protect.Every) {
			notes := w.Status.Notes
			if err := keepUnnamed(ctx, c, spec.Name, &protect, func(flag string) bool { return flag == "every" }); err != nil {
				return err
			}
			if w, err = c.Protect(ctx, spec.Name, protect); err != nil {
				return errs.New(errs.KindOf(err), "%s runs, and is not protected: %w", spec.Name, err)
			}
			w.Status.Notes = notes
		}
		if spec.SeesMounts() && !w.Status.Spec.SeesMounts() {
			a.say("note: an older release of drover has started it: it sees its host's root file system alone, without what is mounted there")
		}
		for _, note := range w.Status.Notes {
			a.say("note: %s", note)
		}
		return a.show(workloadView(w))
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
		spec.Dir = withoutSlash(spec.Dir)
		spec.NoIOUring, spec.FindVolumes = !ring, !noFind
		if spec.Tmp == "" || spec.Run == "" {
			return badUse(cmd, "--tmp and --run need a value: host or own")
		}
		if spec.Rootfs != "" { // what is there is its /tmp and /run, unless somebody asks
			spec.Rootfs = withoutSlash(spec.Rootfs)
			for flag, whose := range map[string]*workload.Whose{"tmp": &spec.Tmp, "run": &spec.Run} {
				if !cmd.Flags().Changed(flag) {
					*whose = ""
				}
			}
		}
		if spec.Volumes, err = parseVolumes(volumes); err != nil {
			return err
		}
		if spec.Env, err = a.environment(envFile, vars); err != nil {
			return err
		}
		if cmd.Flags().Changed("protect") {
			if err := protect.Check(); err != nil {
				return err
			}
		}
		return spec.Validate()
	}
	addLabels(cmd, &labelled)
	flags := cmd.Flags()
	flags.StringVar(&group, "group", "", groupUsage)
	flags.StringVar(&host, "host", "", "host to start it on; else the coordinator chooses one")
	flags.StringVar(&spec.Rootfs, "rootfs", "", "directory, or OCI image as PATH[:TAG], on the host that starts the tree, that becomes its /; else the host's own /")
	flags.StringVar((*string)(&spec.Tmp), "tmp", string(workload.Own), "whose /tmp the tree has: own, in memory, which moves along; or host")
	flags.StringVar((*string)(&spec.Run), "run", string(workload.Hosts), "whose /run the tree has: host; or own, in memory, which moves along")
	flags.StringVar(&spec.Address, "address", "", "address that moves with the tree, as 10.0.0.50/24; it gets a network namespace of its own")
	flags.StringVar(&spec.Gateway, "gateway", "", "default route, with --address")
	flags.StringVar(&spec.Link, "link", "", "the host's interface that --address lives on; else the one in the same subnet")
	flags.StringArrayVar(&volumes, "volume", nil, "HOST:INSIDE[:shared], a host's directory that the tree sees, made if it is not there; carried with it unless shared; may be repeated")
	flags.BoolVar(&noFind, "no-find-volumes", false, "carry only what --volume names; do not look for directories that belong to the tree")
	flags.StringArrayVar(&vars, "env", nil, "KEY=value for the tree's environment, or KEY to take it from drover's own; may be repeated")
	flags.StringVar(&envFile, "env-file", "", "file with a KEY=value a line, - for standard input; --env goes before it")
	flags.StringVar(&spec.User, "user", "", "uid[:gid], numbers (default: the image's user, else 0:0)")
	configs.DurationVar(flags, &protect.Every, "protect", 0, "keep restore points of it on another host, one every 1s to 24h; see drover protect")
	flags.Var((*limitsFlag)(&spec.Limits), "limit", "what the tree may use, on every host: any of memory=2GiB,cpu=1.5,pids=500,cpu-weight=200")
	flags.BoolVar(&noInit, "no-init", false, "make COMMAND itself the tree's first process, without drover's init")
	flags.BoolVar(&ring, "io-uring", false, "let the tree use io_uring; it cannot move while it does")
	flags.StringVar(&spec.Dir, "dir", "", "working directory inside the root (default /)")
	return cmd
}

// start starts or adopts a workload. One that is there already, alive, as it was asked for, is what was asked for.
func start(ctx context.Context, c api.Coordinator, req api.RunRequest) (api.Workload, error) {
	w, err := c.Run(ctx, req)
	if errs.KindOf(err) != errs.Conflict {
		return w, err
	}
	there, lookErr := c.Workload(ctx, req.Spec.Name)
	if lookErr == nil && (req.Host == "" || req.Host == there.Owner) && same(req.Spec, there.Spec) && there.Status.State != workload.Exited && there.Status.State != workload.Lost {
		if req.Group != "" && req.Group != there.Group {
			if _, err := c.SetGroup(ctx, api.GroupChange{Name: req.Group, Add: []string{there.Name}}); err != nil {
				return there, err
			}
			there.Group = req.Group
		}
		if len(req.Labels) > 0 {
			there.Labels = there.Labels.With(req.Labels)
			return there, c.Label(ctx, api.LabelRequest{Workloads: []string{there.Name}, Set: req.Labels})
		}
		return there, nil
	}
	return w, err
}

// same compares specs as they stand in the record. A workload that an older release has started has no init, may use io_uring and sees less of its
// host, and is the one that was asked for.
func same(asked, there workload.Spec) bool {
	asked.Init = asked.Init && there.Init
	asked.NoIOUring = asked.NoIOUring && there.NoIOUring
	asked.FindVolumes, there = asked.FindVolumes && there.FindVolumes, there.WithFound(nil)
	if there.Tmp == "" && there.Run == "" {
		asked.Tmp, asked.Run = "", ""
	}
	x, errX := json.Marshal(asked)
	y, errY := json.Marshal(there)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

func parseVolumes(texts []string) ([]workload.Volume, error) {
	var volumes []workload.Volume
	for _, text := range texts {
		parts := strings.Split(text, ":")
		shared := len(parts) == 3 && parts[2] == "shared"
		if len(parts) != 2 && !shared {
			return nil, errs.New(errs.Invalid, "run: volume %q is not of the form HOST:INSIDE or HOST:INSIDE:shared", text)
		}
		volumes = append(volumes, workload.Volume{Host: withoutSlash(parts[0]), Inside: withoutSlash(parts[1]), Shared: shared})
	}
	return volumes, nil
}

// withoutSlash drops the slash with which a shell completes the name of a directory.
func withoutSlash(dir string) string { return cmp.Or(strings.TrimRight(dir, "/"), dir) }
