package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/definition"
	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

// readDefinitions reads the text of file as definitions. Its environment files are relative to its directory.
func (a *app) readDefinitions(file string, text []byte) (definition.File, error) {
	dir, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return definition.File{}, errs.New(errs.Failed, "find the directory of %s: %w", file, err)
	}
	f, err := definition.Read(file, text, definition.Secrets{Lookup: os.LookupEnv, File: func(path string) ([]string, error) {
		if !filepath.IsAbs(path) {
			path = filepath.Join(dir, path)
		}
		vars, warnings, err := a.environment(path, nil)
		for _, warning := range warnings {
			a.Say("warning: %s", warning)
		}
		return vars, err
	}})
	for _, warning := range f.Warnings {
		a.Say("warning: %s, %s", file, warning)
	}
	return f, err
}

// applyDefinitions takes the steps one after the other, so that no two workloads restart at once. It goes on after a
// failure.
func (a *app) applyDefinitions(ctx context.Context, c *cluster, name string, f definition.File, o definition.Options) error {
	steps, err := definition.Plan(ctx, c, f)
	if err != nil {
		return errs.New(errs.KindOf(err), "%s: %w", name, err)
	}
	tally := render.Tally{Results: map[string]int{}, DryRun: o.DryRun}
	first := "" // failure
	for i, step := range steps {
		out, err := step.Take(ctx, c, o)
		if ctx.Err() != nil {
			return errs.New(errs.Failed, "interrupted at %s %s, step %d of %d; the steps before it stay", render.KindWord(out.Kind), out.Name, i+1, len(steps)).
				WithNext("repeat the command to go on")
		}
		if err != nil && errs.KindOf(err) == errs.Forbidden { // so would be the others
			return err
		}
		if err != nil && first == "" {
			first = fmt.Sprintf("%s %s: %s", render.KindWord(out.Kind), out.Name, out.Error)
		}
		tally.Results[out.Result]++
		if a.json || out.Result != definition.Unchanged || len(out.Notes) > 0 {
			if err := a.Show(render.Outcome(out)); err != nil {
				return err
			}
		}
	}
	if err := a.Conclude(tally); err != nil || tally.Results[definition.Failed] == 0 {
		return err
	}
	return errs.New(errs.Failed, "%s: %d of %s failed, first that for %s", name, tally.Results[definition.Failed], render.Plural(len(steps), "step"), first).
		WithNext("fix the causes above, and repeat the command")
}

// yamlFlags are --yaml and --with-env.
type yamlFlags struct{ on, values bool }

func (a *app) addYAML(cmd *cobra.Command, y *yamlFlags) {
	cmd.Flags().BoolVar(&y.on, "yaml", false, "print definitions that drover apply reads")
	cmd.Flags().BoolVar(&y.values, "with-env", false, "with --yaml: include the values of the environment, which may be secrets")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case y.on && a.json:
			return badUse(cmd, "--yaml and --json exclude each other")
		case y.values && !y.on:
			return badUse(cmd, "--with-env needs --yaml")
		}
		return nil
	}
}

// showYAML prints the definitions of workloads.
func (a *app) showYAML(ctx context.Context, c *cluster, y yamlFlags, workloads []api.Workload) error {
	groups, err := c.Groups(ctx)
	if err != nil {
		return err
	}
	return a.Show(definitionsView{workloads, groups, y.values})
}

type definitionsView struct {
	workloads []api.Workload
	groups    []api.WorkloadGroup
	values    bool
}

func (v definitionsView) WriteText(w io.Writer) { definition.Write(w, v.workloads, v.groups, v.values) }
