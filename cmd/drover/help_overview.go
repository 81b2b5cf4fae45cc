package main

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// overviewUsage is the output of `drover --help`. It fits a screen of 40 lines and 80 columns.
const overviewUsage = `drover moves running services between Linux hosts, with a short pause.

FIRST
  drover discover                   find the services that run on your hosts
  drover adopt --all                begin to manage them; nothing restarts
  drover update SERVICE FLAGS       give one an address, a volume or a fallback

REPLACE A HOST
  drover prepare NEW                install there what the services need
  drover doctor SERVICE --to NEW    check a move; changes nothing
  drover migrate SERVICE --to NEW   move one service, with its set
  drover drain OLD                  move all the others
  drover rm host/OLD                take the empty host out of the cluster

PATCH ALL HOSTS
  drover maintain HOST... --do CMD  drain, patch and reboot each in turn
  drover return HOST                move its services back, if you wish

SURVIVE A FAILURE
  drover protect SERVICE --auto     keep restore points on another host
  drover drill SERVICE              test a recovery while the service runs on
  drover recover SERVICE            bring it back by hand, without --auto

LOOK
  drover list [hosts|moves|...]     list the services, or other things
  drover show NAME                  show one of them in full
  drover watch NAME                 follow a move, a drain or a maintenance
  drover health                     say what is wrong now, and what to do
  drover web                        see all of this in a browser

No cluster yet? drover cluster init NAME, then drover join on each host.

drover help COMMAND explains a command. drover help all lists the rest.
`

// writeAll writes the output of `drover help all`.
func writeAll(w io.Writer, root *cobra.Command) {
	fmt.Fprintln(w, wrapped(root.Long, "", helpWidth))
	for _, g := range root.Groups() {
		var rows [][2]string
		for _, c := range root.Commands() {
			if c.GroupID == g.ID {
				rows = append(rows, commandRows(c)...)
			}
		}
		writeRows(w, strings.ToUpper(g.Title), rows)
	}
	own, general := flagsOf(root)
	writeFlags(w, "GENERAL FLAGS", append(general, own...))
}

// commandRows returns the name and the summary of a command and of those below it.
func commandRows(cmd *cobra.Command) (rows [][2]string) {
	if cmd.Hidden {
		return nil
	}
	if !isFamily(cmd) {
		rows = append(rows, [2]string{strings.TrimPrefix(cmd.CommandPath(), "drover "), cmd.Short})
	}
	for _, c := range cmd.Commands() {
		rows = append(rows, commandRows(c)...)
	}
	return rows
}
