package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/network"
	"drover/worker/probe"
)

const (
	bootWithin  = 2 * time.Minute
	startWithin = 5 * time.Minute // for a unit without a limit of its own
	openWithin  = 30 * time.Second
	lookEvery   = 100 * time.Millisecond
)

// Unit is a service whose start a Machine rehearses.
type Unit struct {
	Name    string
	Address string // the workload's own, with its prefix, or ""
	Ports   []int  // on which it had listened with TCP
	Within  time.Duration
}

// Rehearse waits for the Machine's boot, and starts the units in order. listening is service.Config.Listening.
func (m *Machine) Rehearse(ctx context.Context, units []Unit, listening func(pid int) []workerapi.Listener) ([]workerapi.Rehearsal, error) {
	if err := m.addAddresses(units); err != nil {
		return nil, err
	}
	if err := m.awaitBoot(ctx); err != nil {
		return nil, err
	}
	all := make([]workerapi.Rehearsal, len(units))
	for i, u := range units {
		all[i] = m.start(ctx, u, listening)
	}
	for i, u := range units { // it may need a member that has come up after it
		if all[i].Error != "" && slices.ContainsFunc(all[i:], func(r workerapi.Rehearsal) bool { return r.Error == "" }) {
			_, _ = m.run(ctx, "systemctl", "reset-failed", "--", u.Name) // it need not have failed
			all[i] = m.start(ctx, u, listening)
		}
	}
	return all, ctx.Err()
}

// addAddresses lets the units bind to the addresses that they would have on this host. No packet leaves the Machine.
func (m *Machine) addAddresses(units []Unit) error {
	own, err := net.InterfaceAddrs()
	var all []string
	for _, a := range own {
		all = append(all, a.String())
	}
	for _, u := range units {
		all = append(all, u.Address)
	}
	met := map[netip.Addr]bool{}
	for _, text := range all {
		prefix, _ := netip.ParsePrefix(text) // a unit may have none
		if a := prefix.Addr(); a.IsGlobalUnicast() && !met[a] {
			met[a], err = true, errors.Join(err, network.AddLocal(fmt.Sprintf("/proc/%d/ns/net", m.Pid()), a))
		}
	}
	return errs.Wrap(err, "give the copy of this host its addresses")
}

func (m *Machine) awaitBoot(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, bootWithin)
	defer cancel()
	for {
		state, _ := m.run(ctx, "systemctl", "is-active", bootTarget) // it fails until then
		if state == "active" {
			return nil
		}
		if m.group.Empty() || !wait.Sleep(ctx, lookEvery) {
			return errs.New(errs.Failed, "systemd has not come up in a copy of this host: %s", state)
		}
	}
}

// start starts a unit, and waits until it listens as it did.
func (m *Machine) start(ctx context.Context, u Unit, listening func(pid int) []workerapi.Listener) workerapi.Rehearsal {
	began := time.Now()
	r := workerapi.Rehearsal{Unit: u.Name}
	starting, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	_, _ = m.run(starting, "systemctl", "start", "--", strings.TrimSuffix(u.Name, ".service")+".socket") // most have none
	said, failed := m.run(starting, "systemctl", "start", "--", u.Name)
	if r.Error = m.awaitPorts(ctx, u, failed != nil, listening); r.Error != "" {
		log, _ := m.run(ctx, "journalctl", "--quiet", "--no-pager", "--output=cat", "--lines=3", "_SYSTEMD_UNIT="+u.Name) // without systemd's own lines
		r.Said = cmp.Or(log, said)
		return r
	}
	r.Took = time.Since(began)
	for _, l := range listening(m.Pid()) {
		if !l.IsUDP() && slices.Contains(u.Ports, l.Port) && !slices.Contains(r.Ports, l.Port) {
			r.Ports = append(r.Ports, l.Port)
		}
	}
	slices.Sort(r.Ports)
	return r
}

// awaitPorts returns "" once a unit that was told to start has passed probe.Ports, as after a cold move, or else why it has not.
func (m *Machine) awaitPorts(ctx context.Context, u Unit, hasFailed bool, listening func(pid int) []workerapi.Listener) (why string) {
	var had []workerapi.Listener
	for _, port := range u.Ports {
		had = append(had, workerapi.Listener{Proto: "tcp", Port: port})
	}
	ports, restarts := probe.NewPorts(had), ""
	for until := time.Now().Add(cmp.Or(u.Within, openWithin)); ; {
		unit := m.show(ctx, u.Name)
		if unit["NRestarts"] != restarts {
			ports, restarts = probe.NewPorts(had), unit["NRestarts"]
		}
		state := unit["ActiveState"]
		switch why = ports.Lacks(listening(m.Pid()), time.Now()); {
		case state == "active" && why == "":
			return ""
		case state == "failed", state == "inactive", hasFailed && unit["SubState"] != "auto-restart" && restarts == "0":
			return whyDown(unit)
		case state != "active":
			why = whyDown(unit)
		}
		if time.Now().After(until) || !wait.Sleep(ctx, lookEvery) {
			return why
		}
	}
}

// show returns those properties of a unit that say how its start has gone.
func (m *Machine) show(ctx context.Context, unit string) map[string]string {
	const wanted = "LoadState,ActiveState,SubState,Result,ExecMainStatus,NRestarts,ConditionResult,ConditionTimestampMonotonic"
	text, _ := m.run(ctx, "systemctl", "show", "--property="+wanted, "--", unit) // without an answer it has not come up
	all := map[string]string{}
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		all[name] = value
	}
	return all
}

// whyDown says why a unit is not active. It has nothing of the unit's output, which only some may read.
func whyDown(unit map[string]string) string {
	switch {
	case unit["LoadState"] == "not-found":
		return "this host has no such unit"
	case unit["LoadState"] != "loaded":
		return "systemd cannot load it: " + unit["LoadState"]
	case unit["ConditionResult"] == "no" && unit["ConditionTimestampMonotonic"] != "0":
		return "one of its conditions is not met"
	case unit["Result"] == "exit-code" && unit["ExecMainStatus"] != "0":
		return "it has exited with code " + unit["ExecMainStatus"]
	case unit["Result"] != "success":
		return "it has failed: " + unit["Result"]
	}
	return "it is " + unit["ActiveState"] + "; it may have ended, or lack a unit that it requires"
}
