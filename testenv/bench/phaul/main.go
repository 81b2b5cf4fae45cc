// Command phaul moves a process tree with go-criu's phaul package, as a baseline for drover. It runs on the source and
// starts itself on the target over an existing SSH connection, which also forwards CRIU's pages.
//
// Like testenv/bench/byhand.sh, it prints begun, dumped and restored with times in nanoseconds, and the pages of each
// round. /run/images must exist and be empty on both hosts.
package main

import (
	"flag"
	"fmt"
	"os"
)

// Places on both hosts.
const (
	images  = "/run/images"
	final   = images + "/final" // of the final dump, all but pages
	rounds  = images + "/rounds"
	socket  = images + "/pages.sock"
	program = "/usr/local/bin/phaul"
)

func main() {
	var s source
	serves := flag.Bool("serve", false, "be the target's part: calls come on standard input")
	pid := flag.Int("pid", 0, "root of the tree to move")
	flag.StringVar(&s.target, "target", "", "address of the host to move to")
	flag.StringVar(&s.ssh, "ssh", "", "control socket of the SSH connection to it")
	flag.StringVar(&s.log, "log", "", "the tree's log file, which is moved along")
	flag.StringVar(&s.address, "address", "", "IPv4 address to move along; empty for none")
	flag.Parse()

	out := os.Stdout
	os.Stdout = os.Stderr // package phaul says there how it goes
	var err error
	if *serves {
		err = serve(out)
	} else {
		err = s.move(int32(*pid), out)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "phaul:", err)
		os.Exit(1)
	}
}
