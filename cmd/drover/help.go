package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/internal/errs"
)

// page is what a verb's help says; the usage and the flags come from the command itself.
type page struct {
	use     string // "doctor SERVICE"; an argument may be optional and the last may repeat: "[SERVICE...]"
	short   string
	long    string // paragraphs, without line breaks inside; lines that begin with two spaces stay as they are
	more    string // further paragraphs, which only the verbose help has
	usual   string // the flags of the ordinary help, separated by spaces; "" is all
	example string
	exits   exits    // overrides the descriptions in everyExit and clusterExit
	local   bool     // the verb asks no cluster
	also    []string // other names of the verb
}

// exits describes, for each error kind, when a command exits with that kind's code.
type exits map[errs.Kind]string

const successExit = "success, also if there was nothing left to do"

var (
	everyExit = exits{
		errs.Failed:  "the operation failed or was interrupted",
		errs.Invalid: "an argument, flag or configuration is invalid; nothing was changed",
	}
	clusterExit = exits{
		errs.Unavailable: "the leader or a required host cannot be reached",
		errs.Timeout:     "a deadline passed",
		errs.Forbidden:   "your key is unknown, or your role does not allow this",
	}
)

// Annotations that a command carries for its help.
const (
	exitsKey = "exits"
	moreKey  = "more"
	usualKey = "usual"
	// connecting marks flags that say how to reach the cluster: they are the same for all verbs that ask it.
	connecting = "connecting"
)

// command makes a verb from its page.
func (a *app) command(p page, run func(*cobra.Command, []string) error) *cobra.Command {
	cmd := &cobra.Command{
		Use:         p.use,
		Short:       p.short,
		Long:        p.long,
		Example:     p.example,
		RunE:        run,
		Aliases:     p.also,
		Args:        arguments(p.use),
		Annotations: map[string]string{exitsKey: exitLines(p), moreKey: p.more, usualKey: p.usual},
	}
	if !p.local {
		for _, f := range a.connecting {
			cmd.Flags().AddFlag(f)
		}
	}
	return cmd
}

// exitLines lists a verb's exit codes. Every start of the program calls it for every verb.
func exitLines(p page) string {
	parts := append(make([]string, 0, 64), "0  ", successExit)
	for kind := errs.Failed; kind <= errs.Forbidden; kind++ {
		text := cmp.Or(p.exits[kind], everyExit[kind])
		if text == "" && !p.local {
			text = clusterExit[kind]
		}
		if text != "" {
			parts = append(parts, "\n", strconv.Itoa(kind.ExitCode()), "  ", text)
		}
	}
	return strings.Join(parts, "")
}

// arguments checks the arguments against the usage line and names the one that is missing.
func arguments(use string) cobra.PositionalArgs {
	var names []string
	required, many := 0, strings.Contains(use, "...")
	for _, f := range strings.Fields(use)[1:] {
		if f == "--" {
			return nil // the command checks them itself
		}
		names = append(names, f)
		if !strings.HasPrefix(f, "[") {
			required++
		}
	}
	return func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) < required:
			return badUse(cmd, "%s is missing", names[len(args)])
		case len(args) == len(names)+1 && !many && cmd.Flags().Lookup("to") != nil && !cmd.Flags().Changed("to"):
			return badUse(cmd, "%q is one argument too many; a host is named with --to", args[len(names)])
		case len(args) > len(names) && !many:
			return badUse(cmd, "%q is one argument too many", args[len(names)])
		}
		return nil
	}
}

// badUse returns a usage error.
func badUse(cmd *cobra.Command, format string, args ...any) error {
	return errs.New(errs.Invalid, "%s%s", verbs(cmd), fmt.Sprintf(format, args...)).WithNext("%s --help", cmd.CommandPath())
}

// badFlag rewords an error of Go's flag parsers for the user.
func badFlag(err error) string {
	var bad *pflag.InvalidValueError
	if !errors.As(err, &bad) {
		return err.Error()
	}
	name, value := bad.GetFlag().Name, bad.GetValue()
	switch bad.GetFlag().Value.Type() {
	case "int":
		if _, err := strconv.ParseInt(value, 0, 0); errors.Is(err, strconv.ErrRange) {
			return fmt.Sprintf("--%s %s is too large a number", name, value)
		}
		return fmt.Sprintf("--%s %q is not a whole number", name, value)
	case "bool":
		return fmt.Sprintf("--%s %q is neither true nor false", name, value)
	}
	return fmt.Sprintf("--%s: %s", name, errors.Unwrap(bad))
}

// helpWidth is the number of columns at which the help is wrapped.
const helpWidth = 80

// writeHelp writes the output of `drover help COMMAND`. Unless verbose, it leaves out what only experts need.
func writeHelp(w io.Writer, cmd *cobra.Command, verbose bool) {
	switch {
	case cmd.HasParent():
		writePage(w, cmd, verbose)
	case verbose:
		writeAll(w, cmd)
	default:
		fmt.Fprint(w, overviewUsage)
	}
}

// writePage writes the help of a command other than the root.
func writePage(w io.Writer, cmd *cobra.Command, verbose bool) {
	fmt.Fprintf(w, "%s\n\nUSAGE\n  %s\n", wrapped(cmd.CommandPath()+" - "+cmd.Short, "", helpWidth), usage(cmd))
	if len(cmd.Aliases) > 0 && verbose {
		fmt.Fprintf(w, "\nALIASES\n  %s\n", strings.Join(cmd.Aliases, ", "))
	}
	if text := description(cmd, verbose); text != "" {
		fmt.Fprintf(w, "\nDESCRIPTION\n%s\n", wrapped(text, "  ", helpWidth-2))
	}
	var below [][2]string
	for _, c := range cmd.Commands() {
		if c.IsAvailableCommand() {
			below = append(below, [2]string{c.Name(), c.Short})
		}
	}
	writeRows(w, "COMMANDS", below)
	own, general := flagsOf(cmd)
	examples, exitCodes, rest := cmd.Example, cmd.Annotations[exitsKey], "the general flags, such as --json"
	if !verbose {
		own, general = slices.DeleteFunc(own, func(f *pflag.Flag) bool { return forExperts(cmd, f) }), nil
		if cmd.Annotations[moreKey]+cmd.Annotations[usualKey] != "" {
			examples, exitCodes, rest = usualExamples(cmd), "", "details, flags for experts and exit codes"
		}
	}
	writeFlags(w, "FLAGS", own)
	writeFlags(w, "GENERAL FLAGS", general)
	if examples != "" {
		fmt.Fprintf(w, "\nEXAMPLES\n%s\n", indented(examples, "  "))
	}
	var codes [][2]string
	for line := range strings.Lines(exitCodes) {
		code, text, _ := strings.Cut(strings.TrimSpace(line), "  ")
		codes = append(codes, [2]string{code, text})
	}
	if writeRows(w, "EXIT CODES", codes); !verbose && !isFamily(cmd) {
		fmt.Fprintf(w, "\n--help --verbose adds %s.\n", rest)
	}
}

// description returns a command's paragraphs: those of the ordinary help, or all.
func description(cmd *cobra.Command, all bool) string {
	text := cmd.Long
	if all {
		text += "\n\n" + cmd.Annotations[moreKey]
	}
	return unwrapped(strings.TrimSpace(text))
}

// unwrapped puts each paragraph on one line; lines that begin with a space stay as they are.
func unwrapped(text string) string {
	isProse := func(line string) bool { return line != "" && line[0] != ' ' }
	var out []string
	for line := range strings.SplitSeq(text, "\n") {
		if last := len(out) - 1; last >= 0 && isProse(out[last]) && isProse(line) {
			out[last] += " " + line
		} else {
			out = append(out, line)
		}
	}
	return strings.Join(out, "\n")
}

// forExperts reports whether the ordinary help of a command leaves out one of its own flags.
func forExperts(cmd *cobra.Command, f *pflag.Flag) bool {
	usual := strings.Fields(cmd.Annotations[usualKey])
	return f.Hidden || len(usual) > 0 && !slices.Contains(usual, f.Name)
}

// usualExamples returns the examples of a command that use no flag for experts.
func usualExamples(cmd *cobra.Command) string {
	own, _ := flagsOf(cmd)
	return strings.Join(slices.DeleteFunc(strings.Split(cmd.Example, "\n"), func(line string) bool {
		return slices.ContainsFunc(own, func(f *pflag.Flag) bool {
			return forExperts(cmd, f) && slices.Contains(strings.Fields(line), "--"+f.Name)
		})
	}), "\n")
}

func usage(cmd *cobra.Command) string {
	line := cmd.CommandPath()
	if isFamily(cmd) {
		return line + " COMMAND"
	}
	if _, args, ok := strings.Cut(cmd.Use, " "); ok {
		name, rest, dashed := strings.Cut(args, "-- ")
		line += " " + strings.TrimSpace(name)
		if dashed {
			return line + " [flags] -- " + rest
		}
	}
	return line + " [flags]"
}

// flagsOf returns a command's own flags and those that it shares with others.
func flagsOf(cmd *cobra.Command) (own, general []*pflag.Flag) {
	cmd.NonInheritedFlags().VisitAll(func(f *pflag.Flag) {
		if _, shared := f.Annotations[connecting]; shared || f.Name == "help" || cmd.PersistentFlags().Lookup(f.Name) != nil {
			general = append(general, f)
		} else if !f.Hidden {
			own = append(own, f)
		}
	})
	cmd.InheritedFlags().VisitAll(func(f *pflag.Flag) { general = append(general, f) })
	slices.SortFunc(general, func(a, b *pflag.Flag) int { return strings.Compare(a.Name, b.Name) })
	return own, general
}

func writeFlags(w io.Writer, title string, flags []*pflag.Flag) {
	var rows [][2]string
	for _, f := range flags {
		rows = append(rows, [2]string{flagName(f), flagText(f)})
	}
	writeRows(w, title, rows)
}

// writeRows writes a section of names, each with a wrapped text. It writes nothing if there are none.
func writeRows(w io.Writer, title string, rows [][2]string) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\n", title)
	width := 0
	for _, row := range rows {
		width = max(width, len(row[0]))
	}
	for _, row := range rows {
		name := row[0]
		for line := range strings.SplitSeq(wrapped(row[1], "", helpWidth-4-width), "\n") {
			fmt.Fprintf(w, "  %-*s  %s\n", width, name, line)
			name = ""
		}
	}
}

// flagName formats a flag as "-f, --follow" or "--tail number".
func flagName(f *pflag.Flag) string {
	name := "--" + f.Name
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	switch kind := f.Value.Type(); kind {
	case "bool":
	case "int", "int64":
		name += " number"
	case "stringArray", "stringSlice", "string":
		name += " text"
	default:
		name += " " + kind
	}
	return name
}

func flagText(f *pflag.Flag) string {
	switch f.DefValue {
	case "", "false", "0", "[]", "0s":
		return f.Usage
	}
	return fmt.Sprintf("%s (default %s)", f.Usage, f.DefValue)
}

// wrapped breaks paragraphs into lines; lines that begin with a space stay as they are.
func wrapped(text, indent string, width int) string {
	var out []string
	for line := range strings.SplitSeq(text, "\n") {
		if strings.HasPrefix(line, " ") {
			out = append(out, indent+line)
			continue
		}
		row := ""
		for word := range strings.FieldsSeq(line) {
			if row != "" && len([]rune(row))+1+len([]rune(word)) > width {
				out, row = append(out, indent+row), ""
			}
			if row != "" {
				row += " "
			}
			row += word
		}
		if row != "" {
			row = indent + row
		}
		out = append(out, row)
	}
	return strings.Join(out, "\n")
}

func indented(text, indent string) string {
	return indent + strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n"+indent)
}
