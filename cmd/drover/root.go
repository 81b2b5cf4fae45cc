package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/configs"
	"drover/internal/errs"
)

const rootLong = `drover moves running services between Linux hosts. It copies a service's memory while the service runs, pauses it for a fraction of a second, and resumes it on the target with its connections open. A move never runs two copies. If it fails before the verdict, the service continues on the source.

A cluster has one, three or five coordinators, which decide and record, and one worker per host. Commands can use any coordinator, and are safe to repeat.

Commands print text, or with --json one JSON value per line. Errors go to standard error with a suggested next step; with --json, as an object with error, kind, code, next and causes.`

const rootExample = `drover cluster init home --advertise alpha:7201            # a new cluster, with one coordinator
drover run web --address 10.0.0.50/24 -- nginx -g 'daemon off;'
drover doctor web --to beta                                # can it move? touches nothing
drover migrate web --to beta --downtime 200ms
drover drain alpha --dry-run`

// groups order the verbs in the help.
var groups = []*cobra.Group{
	{ID: "services", Title: "Services"},
	{ID: "move", Title: "Moving"},
	{ID: "plan", Title: "Plans and hosts"},
	{ID: "protect", Title: "Protection and recovery"},
	{ID: "watch", Title: "Looking"},
	{ID: "cluster", Title: "The cluster"},
	{ID: "self", Title: "This program"},
}

// newRoot builds the command tree.
func newRoot(a *app) *cobra.Command {
	a.connecting = connectingFlags()
	root := &cobra.Command{
		Use:           "drover",
		Short:         "move running services between hosts, live",
		Long:          rootLong,
		Example:       rootExample,
		SilenceUsage:  true,
		SilenceErrors: true,
		PersistentPreRun: func(*cobra.Command, []string) {
			a.choosePrinter()
		},
	}
	root.InitDefaultHelpFlag() // otherwise the word after --help counts as its value
	root.SetOut(a.out)
	root.SetErr(a.err)
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetHelpCommand(&cobra.Command{Hidden: true})
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if a.unknown = misspelt(cmd, a.args); a.unknown == "" {
			writeHelp(cmd.OutOrStdout(), cmd, a.verbose)
		}
	})
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		a.choosePrinter()
		if verb := misspelt(cmd, a.args); verb != "" {
			return cmd.RunE(cmd, []string{verb})
		}
		return badUse(cmd, "%s", badFlag(err)+meantFlag(cmd, err))
	})
	root.PersistentFlags().BoolVar(&a.json, "json", false, "print results and errors as JSON, one value per line")
	root.PersistentFlags().BoolVar(&a.verbose, "verbose", false, "also print details: passed checks, a move's rounds, the help for experts")
	root.PersistentFlags().StringVar(&a.config, "config", "", "configuration file (default: DROVER_CONFIG, ~/.config/drover/client.yaml or /etc/drover/client.yaml; for daemons, their file in /etc/drover)")
	root.AddGroup(groups...)
	for id, verbs := range map[string][]*cobra.Command{
		"services": {a.cmdRun(), a.cmdDiscover(), a.cmdAdopt(), a.cmdStop(), a.cmdStart(), a.cmdRestart(), a.cmdUpdate(),
			a.cmdContinue(), a.cmdRemove(), a.cmdRelease(), a.cmdRearm(), a.cmdExec(), a.cmdCp()},
		"move": {a.cmdDoctor(), a.cmdMigrate(), a.cmdLimit(), a.cmdAbort(), a.cmdResolve(), a.cmdProve()},
		"plan": {a.cmdApply(), a.cmdPlan(), a.cmdHost(), a.cmdLabel(), a.cmdMaintain(), a.cmdMaintenance(), a.cmdPrepare(), a.cmdDecide(),
			a.cmdCordon(), a.cmdUncordon(), a.cmdDrain(), a.cmdReturn(), a.cmdOKToStop(), a.cmdGroup(), a.cmdNetwork()},
		"protect": {a.cmdProtect(), a.cmdUnprotect(), a.cmdPoints(), a.cmdRecover(), a.cmdDrill(), a.cmdCheckpoint(), a.cmdRestore()},
		"watch": {a.cmdList(), a.cmdShow(), a.cmdWatch(), a.cmdLogs(), a.cmdTop(), a.cmdHealth(), a.cmdExplain(), a.cmdMute(),
			a.cmdUnmute(), a.cmdWeb(), a.cmdMetrics(), a.cmdNotify()},
		"cluster": {a.cmdCluster(), a.cmdStatus(), a.cmdToken(), a.cmdJoin(), a.cmdOperator(), a.cmdCoordinator(), a.cmdWorker(),
			a.cmdUnknown(), a.cmdTakeOver(), a.cmdDev()},
		"self": {a.cmdConfig(), a.cmdVersion(), a.cmdCompletion(), a.cmdHelp()},
	} {
		for _, c := range verbs {
			c.GroupID = id
			root.AddCommand(c)
		}
	}
	root.AddCommand(a.cmdMan())
	families(root)
	a.completeNames(root)
	root.Version = version()
	root.SetVersionTemplate(versionLine())
	return root
}

// isFamily reports whether a command only groups others. One that takes arguments also does something itself.
func isFamily(cmd *cobra.Command) bool {
	return cmd.HasSubCommands() && !strings.Contains(cmd.Use, " ")
}

// families makes commands that only group others, including the root, print their help or report an unknown subcommand.
func families(cmd *cobra.Command) {
	for _, c := range cmd.Commands() {
		families(c)
	}
	if !isFamily(cmd) {
		return
	}
	cmd.Args = cobra.ArbitraryArgs
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		err := errs.New(errs.Invalid, "%sthere is no command %q", verbs(cmd), args[0])
		if near := suggested(cmd, args[0]); len(near) > 0 {
			return err.WithNext("did you mean %s?", strings.Join(near, " or "))
		}
		return err.WithNext("%s --help", cmd.CommandPath())
	}
}

// misspelt returns the word in the place of cmd's subcommand if it is not one, and otherwise "". Flags after that word
// belong to the intended subcommand.
func misspelt(cmd *cobra.Command, args []string) string {
	if !isFamily(cmd) {
		return ""
	}
	path := strings.Fields(cmd.CommandPath())[1:]
	for i, arg := range args {
		switch {
		case strings.HasPrefix(arg, "-") || i > 0 && args[i-1] == "--config":
		case len(path) > 0:
			path = path[1:]
		default:
			if slices.ContainsFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == arg || c.HasAlias(arg) }) {
				return "" // drover --help migrate
			}
			return arg
		}
	}
	return ""
}

// verbs returns the prefix of an error about a command: its path without "drover", or "" for the root.
func verbs(cmd *cobra.Command) string {
	_, path, inner := strings.Cut(cmd.CommandPath(), " ")
	if !inner {
		return ""
	}
	return path + ": "
}

// connectingFlags returns the flags that override the client's configuration.
func connectingFlags() (flags []*pflag.Flag) {
	defaults := configs.DefaultClient()
	all := pflag.NewFlagSet("client", pflag.ContinueOnError)
	configs.Flags(all, &defaults)
	for _, name := range []string{"coordinators", "authority", "identity"} {
		f := all.Lookup(name)
		f.Annotations = map[string][]string{connecting: nil}
		flags = append(flags, f)
	}
	return flags
}
