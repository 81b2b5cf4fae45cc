package coordinator

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/consensus"
	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/generation"
	"drover/internal/model/workload"
	"drover/internal/rpc"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

const (
	surveyWithin = 30 * time.Second // for a machine that is to answer
	offWithin    = 3 * time.Second  // for one that is said to be off
	surveyAtOnce = 256
)

// RebuildOptions are an admin's instructions for Rebuild.
type RebuildOptions struct {
	Off    []string // coordinators and hosts that are switched off
	Reason string
	By     string
	DryRun bool
	// Hosts are the addresses of hosts that the record lacks, or has at another address; by name.
	Hosts map[string]string
	// RecoveryKey, if not nil, opens the keys and protections that the record lacks.
	RecoveryKey *recoverykey.Key
}

// RebuildReport says what Rebuild has done, or would do.
type RebuildReport struct {
	Coordinator string   `json:"coordinator"`
	Index       uint64   `json:"index"` // of the last entry in its old log
	Hosts       int      `json:"hosts"` // that remain
	Changes     []string `json:"changes"`
	DryRun      bool     `json:"dry_run,omitempty"`
}

// rebuilding is one run of Rebuild or Restore.
type rebuilding struct {
	RebuildOptions
	self  string
	state *record.State
	pool  *link.Pool
	// stale says that the record is a backup, which may lack anything that has happened since.
	stale bool
}

// Rebuild makes a stopped coordinator the only one of a cluster that has lost its majority (docs/recovery.md), or whose only
// coordinator has an old copy of its directory. It checks everything, fences the other coordinators, asks the hosts what
// they have done, and only then writes the record. If it fails on the way it can be repeated.
func Rebuild(ctx context.Context, cfg Config, o RebuildOptions) (report RebuildReport, err error) {
	if err := errors.Join(cfg.validate(), cfg.notReplaced(), cfg.mayLead()); err != nil {
		return report, err
	}
	old, err := consensus.OpenOffline(filepath.Join(cfg.DataDir, "record"), cfg.Log)
	if err != nil {
		return report, err
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	r := newRebuild(cfg, o, old.State)
	defer r.pool.Close()
	r.stale = len(old.State.Members) == 1
	report = RebuildReport{Coordinator: r.self, Index: old.Index, DryRun: r.DryRun}
	running, err := r.checkCoordinators(ctx, old)
	if err == nil {
		err = r.correct(ctx, &report, running)
	}
	if err != nil || r.DryRun {
		return report, err
	}
	return report, old.Refound(consensus.Peer{Name: cfg.Name, Address: cfg.Advertise})
}

func (cfg Config) mayLead() error {
	if cfg.Witness {
		return errs.New(errs.Refused, "%s is a witness, and would not lead", cfg.Name).WithNext("set duty: full in its configuration")
	}
	return nil
}

func newRebuild(cfg Config, o RebuildOptions, s *record.State) *rebuilding {
	keys := map[string]string{} // without a majority the hosts' certificates may have expired
	for name, h := range s.Hosts {
		keys[pki.Worker(name).String()] = h.Key
	}
	if cfg.Dial == nil {
		cfg.Dial = link.DialTCP
	}
	pool := link.NewPoolFor(link.AsDaemon(cfg.Identity).Knowing(keys), link.WithDial(cfg.Dial))
	return &rebuilding{RebuildOptions: o, self: cfg.Name, state: s, pool: pool}
}

// correct fences the old coordinators, of which those in running answer, and corrects r.state by what the hosts have.
func (r *rebuilding) correct(ctx context.Context, report *RebuildReport, running []record.Member) error {
	now := time.Now().UTC()
	for name, address := range r.Hosts {
		if err := errors.Join(workload.ValidName("host", name), node.ValidAddress(address)); err != nil {
			return err
		}
		h := r.state.Hosts[name]
		h.Name, h.Address, h.Joined = name, address, cmp.Or(h.Joined, now)
		r.state.Hosts[name] = h
	}
	if r.stale { // leases and orders are numbered by index, and this backup may have been restored before
		r.state.Index = max(r.state.Index, uint64(now.UnixMicro()))
	}
	surveys, err := r.survey(ctx, 0)
	if err != nil {
		return err
	}
	how := record.Rebuilt{Time: now, By: r.By, Reason: r.Reason, Off: r.Off}
	how.Generation = max(r.state.Generation()+1, uint64(now.UnixMilli())) // two rebuilds never share one
	for _, s := range surveys {
		how.Generation = max(how.Generation, s.Generation+1)
	}
	report.Hosts = len(surveys)
	if report.Changes, err = r.apply(r.state.Clone(), how, surveys); err != nil || r.DryRun {
		return err
	}
	for _, m := range running {
		// It may stop before it has answered. These are no majority, and the new leader tells them again.
		_ = members.TellReplaced(ctx, r.pool, m, how.Generation)
	}
	// A host that has answered is not off, even if the coordinator of its name is. It must answer again.
	r.Off = slices.DeleteFunc(slices.Clone(r.Off), func(name string) bool { _, on := surveys[name]; return on })
	if surveys, err = r.survey(ctx, how.Generation); err == nil {
		report.Changes, err = r.apply(r.state, how, surveys)
	}
	if err != nil {
		return errs.New(errs.KindOf(err), "the old coordinators are partly fenced, and there is no new one yet: %w",
			err).WithNext("repeat the command; add --off for the coordinators that have stopped")
	}
	return nil
}

// apply changes s by the surveys, and lists the changes.
func (r *rebuilding) apply(s *record.State, how record.Rebuilt, surveys map[string]workerapi.Survey) ([]string, error) {
	for name := range r.Hosts {
		h := s.Hosts[name]
		if h.Key = cmp.Or(surveys[name].Key, h.Key); h.Key == "" {
			return nil, errs.New(errs.Refused, "host %s is off", name).WithNext("start it, or leave out --host")
		}
		s.Hosts[name] = h
	}
	return s.Rebuild(r.self, how, record.Findings{Surveys: surveys, Unwrapped: unwrap(r.RecoveryKey, surveys), Stale: r.stale})
}

// ask makes a call to a machine. silent says that nothing has answered.
func (r *rebuilding) ask(ctx context.Context, who pki.Principal, address, path string, in, out any) (silent bool, err error) {
	within := surveyWithin
	if slices.Contains(r.Off, who.Name) {
		within = offWithin
	}
	limited, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	err = rpc.Call(limited, r.pool.HTTP(address, who.String()), "POST", path, in, out)
	if err == nil || ctx.Err() != nil {
		return false, ctx.Err()
	}
	if limited.Err() != nil || errs.KindOf(err) == errs.Unavailable && !errors.Is(err, rpc.ErrUnknownCall) {
		return true, nil
	}
	return false, errs.New(errs.Refused, "ask %s: %w", who, err).WithNext("%s", errs.NextOf(err))
}

// checkCoordinators refuses unless the majority is lost and this record is the newest. It returns the others that run.
func (r *rebuilding) checkCoordinators(ctx context.Context, old *consensus.Offline) (running []record.Member, err error) {
	s := r.state
	if _, member := s.Members[r.self]; !member || !s.CanBeFenced() {
		return nil, errs.New(errs.Refused, "%s was removed, or its record is of a release that cannot be fenced", r.self).
			WithNext("bring back a majority of the coordinators")
	}
	votes := map[string]bool{}
	for _, server := range old.Servers() {
		if server.Voter {
			votes[server.Name] = true
		}
		if m, ok := s.Members[server.Name]; ok { // the record follows a new address later than Raft does
			m.Address = server.Address
			s.Members[m.Name] = m
		}
	}
	var missing []string
	for _, m := range node.Sorted(s.Members) {
		if m.Name == r.self {
			continue
		}
		var st api.ClusterStatus
		switch silent, err := r.ask(ctx, pki.Coordinator(m.Name), m.Address, members.SelfPath, nil, &st); {
		case err != nil:
			return nil, err
		case silent && !slices.Contains(r.Off, m.Name):
			missing = append(missing, m.Name)
		case silent:
		case st.Leader != "" && st.Leader != r.self, r.isMajority(append(running, m), votes):
			return nil, errs.New(errs.Refused, "the majority is not lost: coordinator %s answers", m.Name).
				WithNext("start this coordinator again; drover rm coordinator/NAME takes out a dead one")
		case newerLog(st, consensus.Position{Term: old.Term, Index: old.Index}):
			return nil, errs.New(errs.Refused, "coordinator %s has a newer record", m.Name).
				WithNext("start this coordinator again, and rebuild on %s", m.Name)
		default:
			running = append(running, m)
		}
	}
	return running, unvouched("coordinators", missing)
}

// isMajority reports whether this coordinator and the others have most of the votes.
func (r *rebuilding) isMajority(others []record.Member, votes map[string]bool) bool {
	n := 0
	for name := range votes {
		if name == r.self || slices.ContainsFunc(others, func(m record.Member) bool { return m.Name == name }) {
			n++
		}
	}
	return 2*n > len(votes)
}

// newerLog reports whether a coordinator's log is more up to date than one that ends at own.
func newerLog(st api.ClusterStatus, own consensus.Position) bool {
	if len(st.Coordinators) == 0 {
		return false
	}
	return consensus.Position{Term: st.Coordinators[0].LogTerm, Index: st.Coordinators[0].LogIndex}.After(own)
}

// survey asks all hosts what they have. If generation is not 0, they refuse older coordinators from then on.
func (r *rebuilding) survey(ctx context.Context, generation uint64) (map[string]workerapi.Survey, error) {
	var mu sync.Mutex
	var calls errgroup.Group
	calls.SetLimit(surveyAtOnce)
	all, missing := map[string]workerapi.Survey{}, map[string]bool{}
	for name, h := range r.state.Hosts {
		_, coordinates := r.state.Members[name]
		off := slices.Contains(r.Off, name)
		calls.Go(func() error {
			var s workerapi.Survey
			in := workerapi.SurveyRequest{Generation: generation}
			silent, err := r.ask(ctx, pki.Worker(name), h.Address, workerapi.SurveyPath, in, &s)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil, silent && off:
			case silent:
				missing[name] = true
			case off && !coordinates: // else --off may mean the coordinator of that name
				return errs.New(errs.Refused, "host %s is not off: it answers", name).WithNext("leave out --off %s", name)
			default:
				all[name] = s
			}
			return err
		})
	}
	if err := calls.Wait(); err != nil {
		return nil, err
	}
	return all, unvouched("hosts", slices.Sorted(maps.Keys(missing)))
}

func unvouched(what string, names []string) error {
	if len(names) == 0 {
		return nil
	}
	list := strings.Join(names, ",")
	return errs.New(errs.Refused, "these %s do not answer, and may only be cut off: %s", what, list).
		WithNext("bring them back, or switch them off and add --off %s", list)
}

func (cfg Config) replacedFile() string { return filepath.Join(cfg.DataDir, "replaced") }

// notReplaced refuses to use the record of a coordinator that a rebuild has replaced.
func (cfg Config) notReplaced() error {
	n, err := generation.Load(cfg.replacedFile())
	if err != nil || n == 0 {
		return err
	}
	return errs.New(errs.Refused, "drover cluster rebuild has replaced coordinator %s", cfg.Name).
		WithNext("remove %s, and join again with a new token", cfg.DataDir)
}
