// Command contents prints stored state as JSON. Tests build it against several releases and compare the output. It
// changes nothing and uses only APIs that every release has.
//
//	contents record [-until INDEX] /var/lib/drover-coordinator/record
//	contents journal /var/lib/drover/journal
package main

import (
	"encoding/json"
	"fmt"
	"os"

	"drover/internal/errs"
	"drover/worker/move/journal"
	"drover/worker/move/rules"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "contents:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) < 2 {
		return errs.New(errs.Invalid, "want what to read, and where: %q", args)
	}
	var content any
	var err error
	switch args[0] {
	case "record":
		content, err = record(args[1:])
	case "journal":
		content, err = sessions(args[1])
	default:
		err = errs.New(errs.Invalid, "%q is neither record nor journal", args[0])
	}
	if err != nil {
		return err
	}
	out, err := json.MarshalIndent(content, "", " ")
	if err == nil {
		_, err = os.Stdout.Write(append(out, '\n'))
	}
	return err
}

// sessions are what a worker's journal says of each of its sessions.
func sessions(file string) ([]*rules.Past, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	got, err := journal.Parse(text)
	if err != nil {
		return nil, err
	}
	return rules.Replay(got.Records)
}
