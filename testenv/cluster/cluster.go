// Package cluster sets up a drover cluster on test hosts as a user would, using only the drover program. The demo, the
// end-to-end tests and the benchmarks use it.
//
// Start with New. A Member is one daemon on one host.
package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/testenv/host"
)

const (
	program         = "/usr/local/bin/drover"
	coordinatorPort = "7201"
	workerPort      = "7202"
	// readyWithin bounds how long a daemon may take until the cluster knows it.
	readyWithin = 2 * time.Minute
	// restBetweenPolls leaves the processors to the daemons: each poll starts a drover.
	restBetweenPolls = 200 * time.Millisecond
)

// Options say what a cluster consists of.
type Options struct {
	Drover       string   // path of the drover program on this machine
	Coordinators []string // hosts to create; operator commands run on the first
	Workers      []string // hosts to create, distinct from Coordinators
	Args         []string // added to every worker's command line
	Under        []string // put before every worker's command line, as setpriv and its options; see Member.Under
	With         []string // extra programs for all hosts; see rootfs.Extras
	Systemd      bool     // the workers' hosts run systemd, and the workers are units of it, without Args and Under

	// Routed puts each worker into a subnet of its own, 10.77.N.0/24, behind the host "router", which filters source
	// addresses. The coordinators share 10.77.0.0/24 with the router.
	Routed bool

	// WithOn names extras that single hosts have besides With: {"beta": {rootfs.NewerCRIU}}. To change the CRIU of a
	// running host, see host.Host.UpgradeCRIU.
	WithOn map[string][]string

	Progress func(step string) // called before each step of New; may be nil
}

// Cluster is a running cluster. The caller owns its test bed, and ends everything by closing that.
type Cluster struct {
	Bed          *host.Bed
	Coordinators []*Member
	Workers      []*Member
	Router       *host.Host // nil unless Options.Routed
	options      Options
}

// Member is one daemon of the cluster.
type Member struct {
	*host.Host
	Daemon *host.Daemon
	Under  []string // put before its command line from the next Restart on: a program that becomes the daemon
	argv   []string
	unit   string // its name if it is a unit of systemd, which has no Daemon
}

// New creates the hosts, starts the cluster and waits until the coordinators see every worker as up.
func New(ctx context.Context, bed *host.Bed, o Options) (*Cluster, error) {
	for name := range o.WithOn {
		if !slices.Contains(o.Coordinators, name) && !slices.Contains(o.Workers, name) && (!o.Routed || name != routerName) {
			return nil, errs.New(errs.Invalid, "WithOn names %q, which is no host of the cluster", name)
		}
	}
	c := &Cluster{Bed: bed, options: o}
	if o.Routed {
		var err error
		if c.Router, err = bed.Host(ctx, routerName, host.Options{Address: "10.77.0.1/24", With: o.WithOn[routerName]}); err != nil {
			return nil, fmt.Errorf("make the router: %w", err)
		}
	}
	for _, name := range o.Coordinators {
		m, err := c.addHost(ctx, name, host.Options{})
		if err != nil {
			return nil, err
		}
		m.argv = []string{program, "coordinator"}
		if c.Coordinators = append(c.Coordinators, m); len(c.Coordinators) > 1 {
			continue
		}
		if err := c.found(ctx); err != nil { // its election takes place while the other hosts boot
			return nil, err
		}
	}
	for _, name := range o.Workers {
		m, err := c.addHost(ctx, name, host.Options{Systemd: o.Systemd, Router: c.Router})
		if err != nil {
			return nil, err
		}
		m.argv, m.Under = append([]string{program, "worker"}, o.Args...), o.Under
		c.Workers = append(c.Workers, m)
		if o.Systemd {
			if err := m.installUnit(); err != nil {
				return nil, err
			}
		}
	}
	if err := c.awaitLeader(ctx); err != nil {
		return nil, err
	}
	for _, m := range c.Coordinators[1:] { // in turn, because each changes the majority
		if err := c.join(ctx, "coordinator", coordinatorPort, m); err != nil {
			return nil, err
		}
	}
	if err := c.equipOperator(); err != nil {
		return nil, err
	}
	if err := c.join(ctx, "worker", workerPort, c.Workers...); err != nil {
		return nil, err
	}
	c.progress("wait until the coordinators have heard from every worker")
	return c, c.await(ctx, "all hosts up", func() (bool, error) {
		var hosts []api.Host
		err := c.JSON(ctx, &hosts, "list", "hosts")
		if err != nil && c.JSON(ctx, &hosts, "hosts") != nil { // the spelling of releases before 0.4.0
			return false, err
		}
		up := 0
		for _, h := range hosts {
			if h.State == "up" && !h.LastSeen.IsZero() { // a host is up until it has been silent for a while, also before its first word
				up++
			}
		}
		return up == len(c.Workers), nil
	})
}

const routerName = "router"

// addHost makes a host that has the drover program.
func (c *Cluster) addHost(ctx context.Context, name string, o host.Options) (*Member, error) {
	c.progress("start the host %s", name)
	subnet := 0
	if o.Router != nil {
		subnet = 1 + len(c.Workers)
	}
	if o.Address = fmt.Sprintf("10.77.%d.%d/24", subnet, 11+len(c.Coordinators)+len(c.Workers)); c.Router != nil {
		o.Gateway = fmt.Sprintf("10.77.%d.1", subnet)
	}
	o.With = slices.Concat(c.options.With, c.options.WithOn[name])
	h, err := c.Bed.Host(ctx, name, o)
	if err != nil {
		return nil, fmt.Errorf("make host %s: %w", name, err)
	}
	return &Member{Host: h}, h.Install(c.options.Drover, program)
}

func (c *Cluster) progress(format string, args ...any) {
	if c.options.Progress != nil {
		c.options.Progress(fmt.Sprintf(format, args...))
	}
}

// found creates the cluster and starts its first coordinator. It does not wait for the election.
func (c *Cluster) found(ctx context.Context) error {
	first := c.Coordinators[0]
	c.progress("found the cluster on %s", first.Name)
	if _, err := first.Run(ctx, program, "cluster", "init", "demo", "--operator", "admin", "--name", first.Name, "--advertise", first.at(coordinatorPort)); err != nil {
		return fmt.Errorf("cluster init: %w", err)
	}
	return first.Restart(ctx)
}

func (c *Cluster) awaitLeader(ctx context.Context) error {
	return c.await(ctx, "a leader", func() (bool, error) { _, err := c.Leader(ctx); return err == nil, err })
}

// Refound replaces a cluster that has one coordinator and no systemd, as docs/recovery.md does after the loss of the
// record. The workers join the new one with all that they have.
func (c *Cluster) Refound(ctx context.Context) error {
	forget := func(m *Member, script string) error {
		if err := m.Daemon.Kill(ctx); err != nil {
			return err
		}
		_, err := m.Run(ctx, "sh", "-ec", script)
		return err
	}
	if err := forget(c.Coordinators[0], "rm -r /var/lib/drover-coordinator /etc/drover/coordinator.yaml /root/.config/drover"); err != nil {
		return err
	}
	if err := c.found(ctx); err != nil {
		return err
	}
	for _, m := range c.Workers {
		if err := forget(m, "cd /var/lib/drover; mv identity identity.old; rm -f generation"); err != nil {
			return err
		}
	}
	if err := c.awaitLeader(ctx); err != nil {
		return err
	}
	if err := c.join(ctx, "worker", workerPort, c.Workers...); err != nil {
		return err
	}
	return c.equipOperator()
}

// join makes hosts members and starts their daemons, side by side. It retries while there is no leader, as the error
// advises. On a machine that is too slow for the election timeouts, that can happen at any time.
func (c *Cluster) join(ctx context.Context, role, port string, members ...*Member) error {
	for _, m := range members {
		c.progress("%s joins as a %s", m.Name, role)
	}
	if err := sideBySide(members, func(m *Member) error {
		return c.await(ctx, m.Name+" to join", func() (bool, error) {
			err := c.joinOnce(ctx, m, role, port)
			return !isUnavailable(err), err
		})
	}); err != nil {
		return err
	}
	return sideBySide(members, func(m *Member) error { return m.Restart(ctx) })
}

// sideBySide calls f for all members at once, and waits for every call.
func sideBySide(members []*Member, f func(*Member) error) error {
	failed := make([]error, len(members))
	var calls sync.WaitGroup
	for i, m := range members {
		calls.Go(func() { failed[i] = f(m) })
	}
	calls.Wait()
	return errors.Join(failed...)
}

// joinOnce makes a host a member by a token.
func (c *Cluster) joinOnce(ctx context.Context, m *Member, role, port string) error {
	var t api.Token
	if err := c.JSON(ctx, &t, "token", "new", "--role", role); err != nil {
		return fmt.Errorf("token for %s: %w", m.Name, err)
	}
	cmd := m.Command(ctx, program, "join", "--token", "-", "--role", role, "--name", m.Name, "--advertise", m.at(port))
	var said bytes.Buffer
	cmd.Stdin, cmd.Stderr = strings.NewReader(t.Token), &said
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("join %s: %w: %s", m.Name, err, bytes.TrimSpace(said.Bytes()))
	}
	return nil
}

// isUnavailable reports whether a drover command failed because the cluster was unavailable.
func isUnavailable(err error) bool {
	var exit *exec.ExitError
	return errors.As(err, &exit) && exit.ExitCode() == errs.Unavailable.ExitCode()
}

// Drover runs a drover command on the first coordinator's host and returns its output.
func (c *Cluster) Drover(ctx context.Context, args ...string) (string, error) {
	cmd, said := c.command(ctx, args...)
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("drover %s: %w: %s", strings.Join(args, " "), err, bytes.TrimSpace(said.Bytes()))
	}
	return string(out), err
}

// command returns a drover command that is not started yet, and the buffer for its standard error.
func (c *Cluster) command(ctx context.Context, args ...string) (*exec.Cmd, *bytes.Buffer) {
	cmd := c.Coordinators[0].Command(ctx, append([]string{program}, args...)...)
	said := new(bytes.Buffer)
	cmd.Stderr = said
	return cmd, said
}

// JSON runs a drover command with --json and decodes its output.
func (c *Cluster) JSON(ctx context.Context, v any, args ...string) error {
	out, err := c.Drover(ctx, append(args, "--json")...)
	if err != nil {
		return err
	}
	if err := json.Unmarshal([]byte(out), v); err != nil {
		return fmt.Errorf("drover %s printed %q: %w", strings.Join(args, " "), out, err)
	}
	return nil
}

// Leader returns the coordinator that leads now.
func (c *Cluster) Leader(ctx context.Context) (*Member, error) {
	var s api.ClusterStatus
	if err := c.JSON(ctx, &s, "status"); err != nil {
		return nil, err
	}
	for _, m := range c.Coordinators {
		if m.Name == s.Leader {
			return m, nil
		}
	}
	return nil, fmt.Errorf("no leader: %+v", s)
}

// Workload returns the cluster's view of a workload.
func (c *Cluster) Workload(ctx context.Context, name string) (api.Workload, error) {
	var w []api.Workload
	if err := c.JSON(ctx, &w, "list"); err != nil {
		return api.Workload{}, err
	}
	for _, w := range w {
		if w.Name == name {
			return w, nil
		}
	}
	return api.Workload{}, fmt.Errorf("no workload %s", name)
}

// Restart starts a member's daemon, after killing the one it has, if any.
func (m *Member) Restart(ctx context.Context) error {
	if m.unit != "" {
		return m.restartUnit(ctx)
	}
	if m.Daemon != nil {
		if err := m.Daemon.Kill(ctx); err != nil {
			return err
		}
	}
	d, err := m.Start(ctx, "drover", slices.Concat(m.Under, m.argv))
	if err != nil {
		return fmt.Errorf("start drover on %s: %w", m.Name, err)
	}
	m.Daemon = d
	return nil
}

// PowerOn boots a member's host that is down, and its daemon with it. It does not wait until the cluster has heard from
// the daemon.
func (m *Member) PowerOn(ctx context.Context) error {
	if err := m.Boot(ctx); err != nil {
		return err
	}
	if m.unit != "" { // systemd starts it
		return nil
	}
	return m.Restart(ctx)
}

func (m *Member) at(port string) string {
	ip, _, _ := strings.Cut(m.Options.Address, "/")
	return ip + ":" + port
}

// await polls f until it returns true, and then returns f's error. On timeout, the error includes what and f's last
// error.
func (c *Cluster) await(ctx context.Context, what string, f func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, readyWithin)
	defer cancel()
	for {
		ok, err := f()
		if ok {
			return err
		}
		if !wait.Sleep(ctx, restBetweenPolls) {
			return fmt.Errorf("wait for %s: %w (last: %v)\n%s", what, ctx.Err(), err, c.logs()) //nolint:errorlint // the last error may be nil
		}
	}
}

// logs returns the end of every daemon's log.
func (c *Cluster) logs() string {
	var b strings.Builder
	for _, m := range slices.Concat(c.Coordinators, c.Workers) {
		log := m.Journal()
		if m.Daemon != nil {
			log = m.Daemon.Log()
		}
		fmt.Fprintf(&b, "--- %s\n%s\n", m.Name, log[max(0, len(log)-1500):])
	}
	return b.String()
}
