package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// examplesOf returns the drover commands in the examples of root's verbs, by verb.
func examplesOf(t *testing.T, root *cobra.Command) map[string][][]string {
	t.Helper()
	all := map[string][][]string{}
	var poll func(cmd *cobra.Command)
	poll = func(cmd *cobra.Command) {
		for line := range strings.Lines(cmd.Example) {
			for _, words := range commands(line) {
				if words[0] == "drover" {
					verb := strings.ReplaceAll(cmd.CommandPath(), " ", "-")
					all[verb] = append(all[verb], words[1:])
				}
			}
		}
		for _, c := range cmd.Commands() {
			poll(c)
		}
	}
	poll(root)
	if len(all) < 40 {
		t.Fatalf("only %d verbs have examples", len(all))
	}
	return all
}

// commands splits a line of shell into its commands, and those into words. What a command reads from a file or writes to one is left out.
func commands(line string) (all [][]string) {
	var words []string
	end := func() {
		if len(words) > 0 {
			all = append(all, words)
		}
		words = nil
	}
	for rest := strings.TrimSpace(line); rest != ""; rest = strings.TrimLeft(rest, " ") {
		switch {
		case rest[0] == '#':
			rest = ""
		case strings.ContainsRune("|&;", rune(rest[0])):
			end()
			rest = strings.TrimLeft(rest, "|&;")
		case rest[0] == '<' || rest[0] == '>':
			_, rest, _ = strings.Cut(strings.TrimLeft(rest, "<> "), " ")
		default:
			word, quote := "", rune(0)
			n := strings.IndexFunc(rest, func(c rune) bool {
				switch {
				case c == quote:
					quote = 0
				case quote == 0 && (c == '\'' || c == '"'):
					quote = c
				case quote == 0 && c == ' ':
					return true
				default:
					word += string(c)
				}
				return false
			})
			words = append(words, word)
			if n < 0 {
				n = len(rest)
			}
			rest = rest[n:]
		}
	}
	end()
	return all
}

// obliging is a fake that also answers what no script asks.
type obliging struct{ *fake }

func (o obliging) SteerPlan(_ context.Context, name string, _ api.PlanState) (api.Plan, error) {
	return o.Plan(context.Background(), name)
}

func (o obliging) Restore(ctx context.Context, name, _, _ string, _ migration.FinalState) (api.Workload, error) {
	return o.Workload(ctx, name)
}

// TestEveryExampleOfTheHelpMakesSense types the examples as they stand there. None may be taken for a mistake in its use; whether it succeeds depends on what the
// cluster is doing. Those that make something of the machine itself, such as a coordinator, are only read.
func TestEveryExampleOfTheHelpMakesSense(t *testing.T) {
	all, dir := examplesOf(t, newRoot(&app{})), t.TempDir()
	for verb := range all {
		if err := os.WriteFile(filepath.Join(dir, verb+".txt"), []byte("examples "+verb+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	testscript.Run(t, testscript.Params{
		Dir: dir,
		Setup: func(env *testscript.Env) error {
			f := newFake(env.WorkDir)
			for _, name := range []string{"cache", "db", "job"} {
				f.put(workload.Spec{Name: name, Kind: workload.Run, Command: []string{"serve"}}, "alpha")
			}
			if err := serve(env, obliging{f}); err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(env.WorkDir, "services.yaml"), []byte("workloads: [{name: new, command: serve}]\n"), 0o600); err != nil {
				return err
			}
			if err := os.WriteFile(filepath.Join(env.WorkDir, "site.yaml"), []byte("groups: [{workloads: [web]}]\n"), 0o600); err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(env.WorkDir, "friday.yaml"), []byte("name: friday\nmigrations: [{workload: web, to: beta}]\n"), 0o600)
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){"examples": func(ts *testscript.TestScript, _ bool, args []string) {
			for _, words := range all[args[0]] {
				if err := example(ts, words); err != nil {
					t.Errorf("drover %s: %v", strings.Join(words, " "), err)
				}
			}
		}},
	})
}

// asksCluster reports whether a verb connects to the cluster.
func asksCluster(cmd *cobra.Command) (asks bool) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		_, reaches := f.Annotations[connecting]
		asks = asks || reaches
	})
	return asks
}

// example says what is wrong with a command.
func example(ts *testscript.TestScript, words []string) error {
	root := newRoot(&app{})
	cmd, args, err := root.Find(words)
	if err != nil {
		return err
	}
	if err := cmd.ParseFlags(args); err != nil {
		return err
	}
	if !asksCluster(cmd) {
		return cmd.ValidateArgs(cmd.Flags().Args())
	}
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second) // some go on until they are stopped
	defer cancel()
	for i, w := range words {
		words[i] = strings.Replace(w, "~/", ts.Getenv("HOME")+"/", 1) // as a shell does
	}
	run := exec.CommandContext(ctx, "drover", words...)
	run.Dir, run.Env = ts.Getenv("WORK"), append(os.Environ(), "HOME="+ts.Getenv("HOME"), "SSH_AUTH_SOCK=")
	run.Stdin = strings.NewReader("name: other\nmigrations: [{workload: cache, to: beta}]\n")
	said, err := run.CombinedOutput()
	var exit *exec.ExitError
	if errors.As(err, &exit) && exit.ExitCode() == errs.Invalid.ExitCode() && !strings.Contains(string(said), "nobody to ask") {
		return fmt.Errorf("it makes no sense: %s", said)
	}
	return nil
}
