package routed

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"drover/internal/model/routes"
)

const (
	hookWithin = time.Minute
	// An address is checked every checkSoon until it has been here for settleTime, and then every checkEvery.
	checkSoon, settleTime, checkEvery = time.Second, 15 * time.Second, time.Minute
	// claimAgain is how long a provider has to follow a claim. retryEvery is the pause after a claim that failed.
	claimAgain, retryEvery = 30 * time.Second, 3 * time.Second
	// overdue is how long a provider may ignore a claim before that is reported as a problem.
	overdue = 2 * time.Minute
	// confirmedFor is how long this host may claim an address again after the leader has confirmed that it owns the
	// workload. A provider obeys any claim, so a host that is cut off must stop, or it would take the address from the new
	// owner.
	confirmedFor = 3 * time.Second
	hooksAtOnce  = 8
)

// claim is an address that a provider is to route to this host.
type claim struct {
	workload, network string
	released          bool      // here, and not claimed since
	since             time.Time // when it came here, or was last found to be elsewhere
	claimed, next     time.Time
	here              bool   // by the last check
	entry             string // the host that the provider has routed it to
	failure           string
	busy              bool
}

// ownership is what a claimer needs to know about the cluster. Router implements it.
type ownership interface {
	confirmed(workload string) bool
	entryHost(addr netip.Addr) string
}

// claimer keeps a cloud provider routing the addresses of this host's running workloads to this host. It does so by running
// the operator's program (announce_hook) with the verbs "check" and "claim".
type claimer struct {
	program, host string
	log           *slog.Logger
	cluster       ownership // never called with mu held: the Router calls add and drop with its own lock held
	wake          chan struct{}

	mu sync.Mutex
	of map[netip.Addr]*claim
}

// add begins to keep an address claimed. anew has it claimed at once; otherwise it is checked first.
func (cs *claimer) add(addr netip.Addr, workload, network string, anew bool) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if cs.of == nil {
		cs.of = map[netip.Addr]*claim{}
	}
	if cs.of[addr] == nil || anew {
		cs.of[addr] = &claim{workload: workload, network: network, released: anew, since: time.Now()}
	}
	nudge(cs.wake)
}

func (cs *claimer) drop(addr netip.Addr) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	delete(cs.of, addr)
}

func (cs *claimer) unclaimed() (all []routes.Unclaimed) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.of {
		if !c.here {
			all = append(all, routes.Unclaimed{Workload: c.workload, Entry: c.entry, Why: c.failure})
		}
	}
	slices.SortFunc(all, func(a, b routes.Unclaimed) int { return strings.Compare(a.Workload, b.Workload) })
	return all
}

func (cs *claimer) trouble(workload string) string {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for addr, c := range cs.of {
		if c.workload == workload && c.failure != "" {
			return fmt.Sprintf("the provider does not route %s to its host, and this is tried again: %s", addr, c.failure)
		}
	}
	return ""
}

// run calls the hook for each address that is due, until ctx is done.
func (cs *claimer) run(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	slots := make(chan struct{}, hooksAtOnce)
	for {
		var tick <-chan time.Time
		cs.mu.Lock()
		for addr, c := range cs.of {
			if tick == nil {
				tick = time.After(checkSoon / 4)
			}
			if !c.busy && time.Now().After(c.next) {
				c.busy = true
				calls.Go(func() {
					slots <- struct{}{}
					defer func() { <-slots }()
					cs.checkAndClaim(ctx, addr, c)
				})
			}
		}
		cs.mu.Unlock()
		select {
		case <-ctx.Done():
			return
		case <-cs.wake:
		case <-tick:
		}
	}
}

// checkAndClaim checks one address, and claims it if that is due.
func (cs *claimer) checkAndClaim(ctx context.Context, addr netip.Addr, shared *claim) {
	current := func(f func()) bool {
		cs.mu.Lock()
		defer cs.mu.Unlock()
		f()
		return cs.of[addr] == shared
	}
	var c claim
	entry := cs.cluster.entryHost(addr)
	if !current(func() { shared.entry = entry; c = *shared }) {
		return
	}
	var err error
	if !c.released {
		if err = cs.callHook(ctx, "check", addr, c); err != nil && c.here {
			c.since, c.claimed = time.Now(), time.Time{}
		}
		c.here = err == nil
	}
	c.next = time.Now().Add(checkSoon)
	switch {
	case c.here:
		if c.failure = ""; time.Since(c.since) > settleTime {
			c.next = time.Now().Add(checkEvery)
		}
	case (c.released || time.Since(c.claimed) > claimAgain && cs.cluster.confirmed(c.workload)) && current(func() {}):
		if err := cs.callHook(ctx, "claim", addr, c); err != nil {
			if c.failure == "" && ctx.Err() == nil {
				cs.log.Warn("an address could not be claimed; retrying", "workload", c.workload, "address", addr, "error", err)
			}
			c.failure, c.next = err.Error(), time.Now().Add(retryEvery)
		} else if c.claimed = time.Now(); time.Since(c.since) < overdue {
			c.failure = ""
		}
	case time.Since(c.since) > overdue && err != nil:
		c.failure = err.Error()
	}
	c.released, c.busy = false, false
	current(func() { *shared = c })
}

// outputEnd keeps the end of what is written to it.
type outputEnd struct{ text []byte }

func (w *outputEnd) Write(b []byte) (int, error) {
	const most = 200
	w.text = append(w.text, b...)
	w.text = w.text[max(0, len(w.text)-most):]
	return len(b), nil
}

func (cs *claimer) callHook(ctx context.Context, verb string, addr netip.Addr, c claim) error {
	ctx, cancel := context.WithTimeout(ctx, hookWithin)
	defer cancel()
	var said outputEnd
	cmd := exec.CommandContext(ctx, cs.program, verb, addr.String())
	cmd.Env = append(os.Environ(), "DROVER_WORKLOAD="+c.workload, "DROVER_NETWORK="+c.network, "DROVER_HOST="+cs.host)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &said, &said, time.Second
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); err != nil && (cmd.ProcessState == nil || !cmd.ProcessState.Success()) {
		return fmt.Errorf("%s %s %s: %w: %q", cs.program, verb, addr, err, bytes.TrimSpace(said.text))
	}
	return nil
}
