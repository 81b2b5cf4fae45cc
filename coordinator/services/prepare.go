package services

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"sync"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// The files prepare*.go make a host able to take the workloads of others, and find the hosts that would start their own
// copies of them. The workers know what is needed and what is missing; the leader passes their answers and files on.
// Start with Preparer.
//
// The leader asks the hosts about their own copies every 10 s, and less often in a large fleet.

// Preparer prepares hosts for a leader.
type Preparer struct {
	node    *node.Node
	fleet   *fleet.Fleet
	rules   func() api.UnmanagedRules
	changed func() // is called when HostReasons has changed

	busy   node.Claims // hosts that are being prepared
	mu     sync.Mutex
	copies map[string]hostCopies // by host
}

// NewPreparer returns the Preparer for a new leadership term.
func NewPreparer(n *node.Node, f *fleet.Fleet, rules func() api.UnmanagedRules, changed func()) *Preparer {
	return &Preparer{node: n, fleet: f, rules: rules, changed: changed, copies: map[string]hostCopies{}}
}

// job is one call of Prepare.
type job struct {
	*Preparer
	target workerapi.Calls
	needs  []workerapi.Needs
	hosts  []workerapi.HostNeeds
	state  api.Preparation
	send   func(api.Preparation) error
}

// Prepare implements api.Calls.
func (p *Preparer) Prepare(ctx context.Context, host string, req api.PrepareRequest, send func(api.Preparation) error) (err error) {
	j := &job{Preparer: p, send: send, state: api.Preparation{Host: host, Workloads: []string{}}}
	if j.target, err = p.fleet.Awake(host); err != nil {
		return err
	}
	chosen, err := p.choose(req.Workloads)
	if err != nil {
		return err
	}
	if err := j.askOwners(ctx, chosen); err != nil {
		return err
	}
	if err := j.askHosts(ctx); err != nil {
		return err
	}
	if err := j.order(ctx, workerapi.PrepareOrder{}); err != nil {
		return err
	}
	j.state.Missing = j.state.Left
	if err := send(j.state); err != nil || req.DryRun {
		return err
	}
	release, free := p.busy.Take(host)
	if !free {
		return errs.New(errs.Conflict, "host %s is being prepared already", host).WithNext("repeat the command when that has ended")
	}
	defer release()
	p.node.Log.Info("preparing a host", "host", host, "by", node.By(ctx), "missing", len(j.state.Missing))
	err = j.apply(ctx)
	if p.refresh(ctx, []string{host}); err != nil {
		return err
	}
	return send(j.state)
}

// choose returns the named workloads with the other members of their sets, or all.
func (p *Preparer) choose(names []string) (all []record.Workload, err error) {
	s := p.node.View()
	all = node.Sorted(s.Workloads)
	if len(names) > 0 {
		named := map[string]record.Workload{}
		for _, name := range names {
			w, err := p.node.Workload(name)
			if err != nil {
				return nil, err
			}
			for _, member := range s.Set(w).Members {
				named[member.Name] = member
			}
		}
		all = node.Sorted(named)
	}
	return slices.DeleteFunc(all, func(w record.Workload) bool { return w.Spec.Traits().Transient }), nil
}

// askOwners collects the needs of the workloads that are on other hosts.
func (j *job) askOwners(ctx context.Context, chosen []record.Workload) error {
	host, rules := j.state.Host, j.rules()
	for _, w := range chosen {
		if w.Owner == host {
			continue
		}
		if err := j.send(api.Preparation{Doing: fmt.Sprintf("asking %s what %s needs", w.Owner, w.Name)}); err != nil {
			return err
		}
		var n workerapi.Needs
		owner, err := j.fleet.Awake(w.Owner)
		if err == nil {
			n, err = owner.Needs(ctx, w.Name)
		}
		if err != nil {
			n = workerapi.Needs{Unit: unitOf(w)} // the host can still be kept from starting it
		}
		switch n.Workload, n.Host = w.Name, w.Owner; {
		case n.Unit != "" && isHostsOwn(rules, host, n.Unit):
			j.note(fmt.Sprintf("%s is left out: %s keeps a %s of its own", w.Name, host, n.Unit))
			continue
		case err != nil:
			j.state.Unknown = append(j.state.Unknown, fmt.Sprintf("%s: %s", w.Name, node.Short(err.Error())))
		default:
			j.state.Workloads = append(j.state.Workloads, w.Name)
		}
		j.note(n.Notes...)
		j.needs = append(j.needs, n)
	}
	return ctx.Err()
}

// askHosts collects all that the workloads' owners have installed.
func (j *job) askHosts(ctx context.Context) error {
	if j.node.Level() <= protocol.Previous {
		for i := range j.needs {
			j.needs[i].Versions, j.needs[i].Files = nil, nil
		}
		j.note("until all hosts are upgraded, only the packages and users that the services are known to need are added, and no files")
		return nil
	}
	for _, n := range j.needs {
		isAsked := slices.ContainsFunc(j.hosts, func(h workerapi.HostNeeds) bool { return h.Host == n.Host })
		if isAsked || !slices.Contains(j.state.Workloads, n.Workload) {
			continue
		}
		owner, err := j.fleet.Awake(n.Host)
		if err != nil {
			return err
		}
		all, err := owner.HostNeeds(ctx)
		if err != nil {
			return errs.Wrap(err, "ask %s what it has installed", n.Host)
		}
		all.Host = n.Host
		j.hosts = append(j.hosts, all)
	}
	return nil
}

func (j *job) note(notes ...string) {
	for _, text := range notes {
		if !slices.Contains(j.state.Notes, text) {
			j.state.Notes = append(j.state.Notes, text)
		}
	}
}

// order gives the target an order, and notes what it lacks afterwards.
func (j *job) order(ctx context.Context, o workerapi.PrepareOrder) error {
	o.Needs, o.Hosts = j.needs, j.hosts
	err := j.target.Prepare(ctx, o, func(r workerapi.PrepareReport) error {
		if r.Doing != "" {
			return j.send(api.Preparation{Doing: j.state.Host + ": " + r.Doing})
		}
		j.state.Left = append([]workerapi.Missing{}, r.Missing...)
		j.note(r.Notes...)
		return nil
	})
	if err != nil && errs.NextOf(err) == "" {
		err = errs.New(errs.KindOf(err), "%w", err).WithNext("repeat the command: it goes on where it has stopped")
	}
	return errs.Wrap(err, "prepare %s", j.state.Host)
}

// apply copies files only after the packages are there, whose scripts may make them. The last order has systemd read
// the units that have come.
func (j *job) apply(ctx context.Context) error {
	if err := j.order(ctx, workerapi.PrepareOrder{Disable: true, Install: true}); err != nil {
		return err
	}
	installed := j.state.Left
	if len(j.state.Missing) == 0 || slices.ContainsFunc(installed, func(m workerapi.Missing) bool { return m.Blocks }) {
		return nil
	}
	for _, m := range installed {
		if m.Kind == workerapi.MissingFile && m.ByHand == "" {
			if err := j.copyMissing(ctx, m); err != nil {
				return err
			}
		}
	}
	err := j.order(ctx, workerapi.PrepareOrder{Disable: true})
	isPackage := func(m workerapi.Missing) bool {
		return m.Kind == workerapi.MissingPackage || m.Kind == workerapi.MissingModule
	}
	// Only the order that has asked apt knows why a package is left.
	j.state.Left = append(slices.DeleteFunc(j.state.Left, isPackage), slices.DeleteFunc(slices.Clone(installed), func(m workerapi.Missing) bool { return !isPackage(m) })...)
	return err
}

// copyMissing copies a file from the first owner that has it. The workloads there that share it all keep their files.
func (j *job) copyMissing(ctx context.Context, m workerapi.Missing) error {
	var file workerapi.NeededFile
	from := ""
	for _, n := range j.needs {
		i := slices.IndexFunc(n.Files, func(f workerapi.NeededFile) bool { return f.Path == m.Name })
		switch {
		case i < 0 || !slices.Contains(m.Workloads, n.Workload):
		case from == "":
			file, from = n.Files[i], n.Host
		case from == n.Host:
			file.Except = slices.Concat(file.Except, n.Files[i].Except)
		}
	}
	if from == "" {
		return errs.New(errs.Failed, "host %s asks for %.200q, which %.200q does not need", j.state.Host, m.Name, strings.Join(m.Workloads, ", "))
	}
	return errs.Wrap(j.copyFile(ctx, from, file), "copy %s from %s to %s", m.Name, from, j.state.Host)
}

func (j *job) copyFile(ctx context.Context, from string, file workerapi.NeededFile) error {
	owner, err := j.fleet.Awake(from)
	if err != nil {
		return err
	}
	const reportEvery = 64 << 20
	piece, reportAt := workerapi.NeededPiece{Copy: rand.Text(), File: &file}, int64(0)
	err = owner.SendNeeded(ctx, file, func(data []byte) error {
		if piece.Offset >= reportAt {
			doing := fmt.Sprintf("%s: copying %s from %s", j.state.Host, file.Path, from)
			if reportAt += reportEvery; file.Bytes > reportEvery {
				doing += fmt.Sprintf(", %d of %d MiB", piece.Offset>>20, file.Bytes>>20)
			}
			if err := j.send(api.Preparation{Doing: doing}); err != nil {
				return err
			}
		}
		piece.Data = data
		err := j.target.ReceiveNeeded(ctx, piece)
		piece = workerapi.NeededPiece{Copy: piece.Copy, Offset: piece.Offset + int64(len(data))}
		return err
	})
	if piece.Last = true; err != nil {
		return err
	}
	return j.target.ReceiveNeeded(ctx, piece)
}
