// Package probe asks a tree on this host whether it works, from inside its namespaces. Start with Tree.Ask.
package probe

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/network"
	"drover/worker/network/address"
)

// Tree is a tree on this host.
type Tree struct {
	Pid     int
	Address address.Address
	Status  func() workload.Status // returns the workload's current status
	// Inner, if set, returns the tree's own port for one that its host would publish, or "".
	Inner func(port string) string
}

const (
	defaultLimit = 30 * time.Second      // the default limit for all probes
	askEvery     = 50 * time.Millisecond // pause before retrying a probe
	askOnce      = 5 * time.Second       // timeout of one attempt
	maxSaid      = 1000                  // bytes of a probe's output that are kept
)

// dead reports whether a tree in that state cannot answer any more.
func dead(s workload.State) bool {
	return s == workload.Exited || s == workload.Lost || s == workload.Stopped || s == workload.Fenced
}

// Ask retries each probe until it passes or time runs out.
func (t Tree) Ask(ctx context.Context, req workerapi.ProbeRequest, began time.Time) (all []workerapi.ProbeResult, err error) {
	within := req.Within
	if within <= 0 {
		within = defaultLimit
	}
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	deadline, _ := ctx.Deadline() // a dial sees it before ctx does
	for _, p := range req.Probes {
		r := workerapi.ProbeResult{Probe: p}
		var failure error // without a command's output: the error goes to every viewer
		for !r.Passed && ctx.Err() == nil {
			said, err := t.askOnce(ctx, p)
			r.Passed = err == nil
			if r.Passed || r.Said == "" || ctx.Err() == nil && time.Now().Before(deadline) { // keep the earlier output if the deadline cut this attempt short
				r.Said, failure = said, err
			}
			if r.Passed {
				r.After = time.Since(began)
				break
			}
			if now := t.Status(); dead(now.State) {
				all = append(all, r)
				return all, errs.New(errs.Failed, "the service has %s (code %s, signal %d) before %s had passed", now.State, codeOf(now), now.Signal, p).
					WithNext("see whether it needs something that this host lacks: drover doctor SERVICE --to HOST")
			}
			wait.Sleep(ctx, askEvery)
		}
		all = append(all, r)
		if !r.Passed {
			return all, errs.New(errs.Failed, "%s has not passed within %s: %v", p, within, cmp.Or(failure, ctx.Err())).WithNext("check the probe, give it more time, or see whether it needs another host that cannot be reached")
		}
	}
	return all, nil
}

func codeOf(st workload.Status) string {
	if st.ExitCode == nil {
		return "unknown"
	}
	return strconv.Itoa(*st.ExitCode)
}

// addressOf returns where a tree takes connections: at its own address, or at its host's.
func addressOf(a address.Address) (netip.Addr, error) {
	if a.Addr().IsValid() {
		return a.Addr(), nil
	}
	own, err := network.HostAddress()
	if err == nil && !own.IsValid() {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1}), nil
	}
	return own.Addr(), err
}

// askOnce runs a probe once. It returns the end of its output, and an error if it failed.
func (t Tree) askOnce(ctx context.Context, p workerapi.Probe) (said string, err error) {
	ctx, cancel := context.WithTimeout(ctx, askOnce)
	defer cancel()
	if len(p.Command) > 0 {
		args := append([]string{"--target", strconv.Itoa(t.Pid), "--mount", "--uts", "--ipc", "--net", "--pid", "--"}, p.Command...)
		cmd := exec.CommandContext(ctx, "nsenter", args...)
		cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, askOnce
		cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) } // nsenter forks the command
		out, err := cmd.CombinedOutput()
		said = strings.TrimSpace(string(out[max(0, len(out)-maxSaid):]))
		if err != nil && said == "" {
			said = err.Error()
		}
		return said, err
	}
	at, path, _ := strings.Cut(p.TCP+p.HTTP, "/")
	if t.Inner != nil {
		at = cmp.Or(t.Inner(at[strings.LastIndex(at, ":")+1:]), at)
	}
	if !strings.Contains(at, ":") {
		own, err := addressOf(t.Address)
		if err != nil {
			return err.Error(), err
		}
		at = net.JoinHostPort(own.String(), at)
	}
	dial := func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
		err = network.Within(t.Address.NetNS(), func() (err error) { // a socket stays in the network that it was made in
			var one net.Dialer
			conn, err = one.DialContext(ctx, "tcp", at)
			return err
		})
		return conn, err
	}
	if p.TCP != "" {
		conn, err := dial(ctx, "", "")
		if err != nil {
			return err.Error(), err
		}
		return "", conn.Close()
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+at+"/"+path, nil)
	if err != nil {
		return err.Error(), err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err.Error(), err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("it answers %s", resp.Status)
		return err.Error(), err
	}
	return resp.Status, nil
}
