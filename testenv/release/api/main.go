// Command api compares the exported Go API of this source with that of the newest release, and fails if a program that
// was written against the release could break, or if a package has a new public name that may not have one.
//
//	go run ./testenv/release/api
package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"drover/internal/errs"
	"drover/testenv/release"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "api:", err)
		if next := errs.NextOf(err); next != "" {
			fmt.Fprintln(os.Stderr, "  "+next)
		}
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	newest := release.Commits[len(release.Commits)-1]
	breaks, err := release.Breaks(ctx, newest)
	if err != nil {
		return err
	}
	if len(breaks) > 0 {
		return errs.New(errs.Refused, "the Go API of release %.7s is broken:\n  %s", newest, strings.Join(breaks, "\n  ")).
			WithNext("keep a frozen copy of what has changed, and put new names below internal: see \"Released names\" in CONTRIBUTING.md")
	}
	fmt.Printf("the Go API of release %.7s is kept\n", newest)
	return nil
}
