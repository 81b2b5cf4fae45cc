// Command counter is a tree of processes and threads that counts together and checks itself.
//
// Every process runs threads that rewrite pages of their own and check each page's mark before. Every beat goes from
// the root down the tree through pipes and comes back up through sockets, numbered, so that a lost or repeated message
// is seen. The root reports the status on standard output and in a status file:
//
//	{"beat":120,"processes":7,"threads":28,"steps":33412,"faults":0}
//
// With SIGTERM it ends, with exit code 1 if there was a fault.
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"time"

	"drover/testenv/victims/vital"
	"drover/testenv/witness"
)

// Report is the tree's status line.
type Report struct {
	Beat      uint64 `json:"beat"`
	Processes int    `json:"processes"`
	Threads   int    `json:"threads"` // that count; the Go runtime has a few more
	Steps     uint64 `json:"steps"`   // of all threads
	Faults    uint64 `json:"faults"`
	Fault     string `json:"fault,omitempty"` // the first
}

type options struct {
	index     int // of this process in the tree; 0 is the root
	processes int
	fanOut    int
	threads   int
	pages     int
	pause     time.Duration // between two beats
	rest      time.Duration // between two steps of a thread
}

func main() {
	var o options
	flag.IntVar(&o.processes, "processes", 3, "processes in the tree")
	flag.IntVar(&o.fanOut, "fan-out", 3, "children of a process")
	flag.IntVar(&o.threads, "threads", 4, "counting threads in each process")
	flag.IntVar(&o.pages, "pages", 16, "pages of each thread")
	flag.DurationVar(&o.pause, "pause", 5*time.Millisecond, "between two beats")
	flag.DurationVar(&o.rest, "rest", 50*time.Millisecond, "between two steps of a thread, each of which writes all of its pages")
	flag.IntVar(&o.index, "index", 0, "set by counter itself for its children")
	status := flag.String("status", "", "file that always holds the last report")
	say := flag.Duration("say", time.Second, "how often to report on standard output; 0 is never")
	var w witnessed
	flag.Func("witness", "address and port, IPv4, that gets the tree's heartbeat in datagrams", w.set)
	ledger := flag.String("ledger", "", "directory in which each beat is recorded, on the disk, before the witness hears of it")
	lasts := flag.Duration("for", 0, "how long to count; 0 is until a signal")
	forkCount := flag.Int("forks", 0, "further children of the root, which execute no program and count each beat")
	flag.Parse()

	if *forkCount > 0 {
		runtime.LockOSThread()
	}
	forks, err := vital.Fork(*forkCount)
	if err != nil {
		vital.Exit(err, 0)
	}
	p, err := startProcess(o)
	if err != nil {
		vital.Exit(fmt.Errorf("process %d: %w", o.index, err), 0)
	}
	if o.index > 0 {
		vital.Exit(p.answer(), 0)
	}
	last, err := lead(p, forks, *lasts, *status, vital.Every{Period: *say}, w, witness.Ledger(*ledger))
	vital.Say(last)
	vital.Exit(err, last.Faults)
}

// lead is the root's work: a beat after the other until the time is over.
func lead(p *process, forks *vital.Forks, lasts time.Duration, status string, say vital.Every, w witnessed, ledger witness.Ledger) (last Report, err error) {
	ctx, stop := vital.Until(lasts)
	defer stop()
	var file *os.File
	if status != "" {
		if file, err = os.Create(status); err != nil {
			return last, err
		}
		defer file.Close()
	}
	for n := uint64(1); ctx.Err() == nil; n++ {
		if last, err = p.beat(n); err != nil {
			return last, err
		}
		if err := forks.Ask(); err != nil {
			return last, err
		}
		if file != nil {
			if err := writeStatus(file, last); err != nil {
				return last, err
			}
		}
		if ledger != "" {
			if err := ledger.Write(n); err != nil {
				return last, err
			}
		}
		if err := w.beat(n); err != nil {
			return last, err
		}
		say.Do(func() { vital.Say(last) })
		time.Sleep(p.pause)
	}
	return last, nil
}
