package jobs

import (
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/worker/driver/container/compose"
	"drover/worker/driver/supervisor"
	"drover/worker/files/startfiles"
)

// The service that runs `docker compose up` is a job of its project. Its commands would create or remove containers, so it
// is switched without them.

// RunsProject reports whether the job is the service that starts a compose project.
func (j Job) RunsProject() bool { return path.Ext(j.Unit) == ".service" }

// ProjectUnits returns the services that start compose projects, and those named in also.
func ProjectUnits(ctx context.Context, units supervisor.Units, also []string) (all []Candidate, err error) {
	names, err := units.LocalServices(ctx, "compose")
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(names, also)))) {
		c := Candidate{Job: Job{Unit: name}}
		if !c.RunsProject() || strings.Contains(name, "/") {
			continue
		}
		d, err := units.Describe(ctx, name)
		if err != nil {
			return nil, err
		}
		c.calls, c.User, c.Enabled = callsOfUnit(d), d.User, d.Enabled
		c.Foreground = slices.ContainsFunc(c.calls, compose.Call.Stays)
		c.Active, c.Idle = d.Active || d.Changing, !d.Active && !d.Changing && !d.Enabled
		c.Program = startfiles.Program{IsJob: true, Commands: slices.Concat(d.Commands, d.Stops), Dir: d.Dir, Files: append(d.LocalPaths(), d.VariableFiles...)}
		hasOwnProgram := d.Active && d.Main != 0 && !c.Foreground
		starts := slices.ContainsFunc(c.calls, compose.Call.Starts) && len(d.TriggeredBy) == 0 && !hasOwnProgram
		if d.File != "" && !strings.HasPrefix(d.File, "/run/") && (starts || slices.Contains(also, name)) {
			all = append(all, c)
		}
	}
	return all, nil
}

func callsOfUnit(d supervisor.Definition) (all []compose.Call) {
	sh := compose.Shell{Dir: d.Dir, Variables: slices.Clone(d.Variables), Script: localText}
	for _, file := range d.VariableFiles {
		sh.Variables = append(sh.Variables, strings.Split(strings.ReplaceAll(localText(file), `"`, ""), "\n")...)
	}
	for _, command := range d.Commands {
		all = append(all, sh.Command(command)...)
	}
	return all
}

func callsOfEntry(j Job) []compose.Call {
	home := homeOf(j.User)
	return compose.Shell{Dir: home, Variables: append([]string{"HOME=" + home}, j.Variables...), Script: localText}.Text(j.Command + j.Script)
}

// localText returns the content of a small text file that has not come with a package, or "".
func localText(file string) string {
	info, err := os.Stat(file)
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 || info.Size() > maxText || startfiles.IsPackaged(file) || path.Ext(file) == ".log" {
		return ""
	}
	if text, _ := os.ReadFile(file); !slices.Contains(text, 0) {
		return string(text)
	}
	return ""
}

// ProjectTie says how closely c belongs to the project of a service, and why.
func (c Candidate) ProjectTie(s compose.Service) (tie Tie, why string) {
	own := slices.IndexFunc(c.calls, func(call compose.Call) bool { return call.IsFor(s) })
	switch why = "it runs compose for project " + s.Project; {
	case own < 0:
		return None, ""
	case slices.ContainsFunc(c.calls, func(call compose.Call) bool { return !call.IsFor(s) && call.Verb != "version" }):
		return Related, why + ", and for another"
	}
	return Clear, why
}

// likeForeground takes the place of a `docker compose up` in the foreground, for a project that runs already: it lasts
// while a container runs, and SIGTERM stops them all. The real one would also start services that have ended.
// It sleeps first, because systemd also signals the processes that appear while it sends SIGTERM.
const likeForeground = `/bin/sh -c 'trap "sleep 0.5 || sleep 0.5; docker compose -p $$0 stop; exit 0" TERM INT; ` +
	`while ids=$$(docker ps -qf label=com.docker.compose.project=$$0) && [ "$$ids" ]; do docker wait $$ids >/dev/null & wait; done' %s`

// showActive makes a project's unit active, if it was. The project runs already.
func (j Job) showActive(ctx context.Context, u supervisor.Units, d supervisor.Definition) error {
	main := ""
	if j.Foreground {
		main = fmt.Sprintf(likeForeground, j.Project)
	}
	if d.Active || d.Changing || !j.Active {
		return u.EndQuiet(ctx, j.Unit)
	}
	return u.SetActiveQuietly(ctx, j.Unit, true, main)
}

// showInactive ends a project's unit, and leaves its containers alone. A stop that is under way goes on.
func (j Job) showInactive(ctx context.Context, u supervisor.Units) error {
	d, err := u.Describe(ctx, j.Unit)
	switch {
	case err != nil || supervisor.ShuttingDown(ctx):
		return err
	case !d.Active && !d.Activating:
		return u.EndQuiet(ctx, j.Unit)
	}
	return u.SetActiveQuietly(ctx, j.Unit, false, "")
}

// Run starts a project's unit with its own commands, also if it is active.
func (j Job) Run(ctx context.Context) error {
	err := withUnits(ctx, func(u supervisor.Units) error {
		if err := j.showInactive(ctx, u); err != nil {
			return err
		}
		return u.SetActive(ctx, j.Unit, true)
	})
	return errs.Wrap(err, "its container was removed")
}

// Describe returns what systemd says of the job's unit.
func (j Job) Describe(ctx context.Context) (d supervisor.Definition, err error) {
	if j.Unit != "" {
		err = withUnits(ctx, func(u supervisor.Units) error { d, err = u.Describe(ctx, j.Unit); return err })
	}
	return d, err
}
