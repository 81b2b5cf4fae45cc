package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/internal/errs"
)

// cmdMan writes the man pages, for the packages: drover.1 and a page for each verb, from what `drover help` says.
func (a *app) cmdMan() *cobra.Command {
	return &cobra.Command{
		Use: "man DIR", Short: "write the man pages into a directory", Hidden: true, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return writeMan(args[0], cmd.Root()) },
	}
}

// writeMan writes a command's page and those of the commands below it.
func writeMan(dir string, cmd *cobra.Command) error {
	for _, c := range cmd.Commands() {
		if !c.IsAvailableCommand() {
			continue
		}
		if err := writeMan(dir, c); err != nil {
			return err
		}
	}
	file := filepath.Join(dir, manName(cmd)+".1")
	if err := os.WriteFile(file, manPage(cmd), 0o644); err != nil { //nolint:gosec // it is for everybody to read
		return errs.New(errs.Failed, "write a man page: %w", err).WithNext("name a directory that is there")
	}
	return nil
}

func manName(cmd *cobra.Command) string { return strings.ReplaceAll(cmd.CommandPath(), " ", "-") }

// manPage returns a command's help in roff.
func manPage(cmd *cobra.Command) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, ".TH %s 1 \"\" \"drover\"\n.nh\n.ad l\n", strings.ToUpper(manName(cmd)))
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", roff(manName(cmd)), roff(cmd.Short))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n%s\n", roff(usage(cmd)))
	if text := description(cmd, true); text != "" {
		fmt.Fprint(&b, ".SH DESCRIPTION\n")
		manText(&b, text)
	}
	manVerbs(&b, cmd)
	own, general := flagsOf(cmd)
	manFlags(&b, "FLAGS", own)
	manFlags(&b, "GENERAL FLAGS", general)
	if cmd.Example != "" {
		fmt.Fprintf(&b, ".SH EXAMPLES\n.nf\n%s\n.fi\n", roff(cmd.Example))
	}
	if lines := cmd.Annotations[exitsKey]; lines != "" {
		fmt.Fprint(&b, ".SH EXIT STATUS\n")
		for line := range strings.SplitSeq(lines, "\n") {
			code, text, _ := strings.Cut(line, "  ")
			fmt.Fprintf(&b, ".TP 4\n%s\n%s\n", code, roff(text))
		}
	}
	if cmd.HasParent() {
		fmt.Fprintf(&b, ".SH SEE ALSO\n.BR %s (1)\n", roff(manName(cmd.Parent())))
	}
	return b.Bytes()
}

// manVerbs lists the commands below one, by their groups if there are any.
func manVerbs(b *bytes.Buffer, cmd *cobra.Command) {
	list := func(title, group string) {
		fmt.Fprintf(b, ".SH %s\n", strings.ToUpper(title))
		for _, c := range cmd.Commands() {
			if c.IsAvailableCommand() && c.GroupID == group {
				fmt.Fprintf(b, ".TP\n.BR %s (1)\n%s\n", roff(manName(c)), roff(c.Short))
			}
		}
	}
	for _, g := range cmd.Groups() {
		list(g.Title, g.ID)
	}
	if len(cmd.Groups()) == 0 && cmd.HasAvailableSubCommands() {
		list("Commands", "")
	}
}

func manFlags(b *bytes.Buffer, title string, flags []*pflag.Flag) {
	if len(flags) == 0 {
		return
	}
	fmt.Fprintf(b, ".SH %s\n", title)
	for _, f := range flags {
		fmt.Fprintf(b, ".TP\n\\fB%s\\fR\n%s\n", roff(flagName(f)), roff(flagText(f)))
	}
}

// manText writes a help text's paragraphs; lines that begin with a space stay as they are.
func manText(b *bytes.Buffer, text string) {
	as := false
	for line := range strings.SplitSeq(text, "\n") {
		switch is := strings.HasPrefix(line, " "); {
		case is && !as:
			fmt.Fprint(b, ".PP\n.nf\n")
			as = true
		case !is && as:
			fmt.Fprint(b, ".fi\n")
			as = false
		}
		if line == "" {
			line = ".PP"
		} else {
			line = roff(line)
		}
		fmt.Fprintln(b, line)
	}
	if as {
		fmt.Fprint(b, ".fi\n")
	}
}

// roff escapes text that roff would read as requests, and hyphens, so that they can be copied from the page.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", "\\(ga", "…", "...").Replace(text)
	if strings.HasPrefix(text, ".") {
		text = `\&` + text
	}
	return strings.ReplaceAll(text, "\n.", "\n\\&.")
}
