package main

import (
	"errors"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"drover/configs"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// moveFlags are the user's options for a move. Unset flags default to the client's configuration.
type moveFlags struct {
	flags        *pflag.FlagSet
	final        finalState
	sourceFinal  finalState
	strict       bool
	reset        bool
	leave        bool
	mode         migration.Mode
	fallback     string
	quietTimeout time.Duration
	throttle     int
	freeze       time.Duration
	migrate      configs.Migrate
}

// common adds the flags of every verb that moves something.
func (m *moveFlags) common(flags *pflag.FlagSet) {
	m.flags = flags
	d := configs.DefaultClient().Migrate
	configs.DurationVar(flags, &m.migrate.Downtime, "downtime", d.Downtime, "the pause to aim for; the service is frozen once the prediction fits it")
	flags.StringVar((*string)(&m.mode), "mode", "", modeUsage)
	flags.StringVar(&m.fallback, "fallback", "", "if a service cannot move live: cold stops it and starts it on the target, fail leaves it")
	flags.StringVar(&m.migrate.Policy, "policy", d.Policy, "gentle, fast or must-move; sets the defaults of other flags")
	flags.BoolVar(&m.strict, "strict", false, "give up if --downtime cannot be met; a freeze may overrun it by a quarter (default: set by --policy)")
	configs.DurationVar(flags, &m.quietTimeout, "patience", 0, "time to wait for a quiet moment if --downtime cannot be met (default: set by --policy)")
	flags.IntVar(&m.throttle, "throttle", 0, "maximum slowdown of a write-heavy service in percent, up to 80 (default: set by --policy)")
	flags.IntVar(&m.migrate.MaxRounds, "max-rounds", d.MaxRounds, "maximum number of rounds before waiting, throttling or freezing, 1 to 64 (default: set by --policy)")
	configs.DurationVar(flags, &m.freeze, "freeze-deadline", 0, "roll back if no verdict comes this long after the freeze (default: 10 times the predicted pause, at least 30s; 5m if cold)")
	flags.StringVar(&m.migrate.Tracker, "tracker", d.Tracker, "how to find changed pages: wp, softdirty or hash (default: the best available)")
	flags.StringVar(&m.migrate.Compression, "compression", d.Compression, "none, s2 or zstd (default: adapt to the link and the CPUs)")
	flags.StringVar(&m.migrate.Fill, "fill", d.Fill, "fill in memory before the service runs (held) or while it runs (running) (default: chosen by size)")
	flags.Var(&m.migrate.Bandwidth, "bandwidth", "bytes per second during rounds, such as 100MB, or 0 for no limit (default: set by --policy)")
	flags.BoolVar(&m.reset, "reset-connections", false, "reset the connections that cannot move, instead of refusing the move")
	configs.DurationVar(flags, &m.migrate.Probation, "probation", d.Probation, "how long the source is held after the release")
}

// leaving adds the flag of commands that take services away from the hosts at which their clients know them.
func (m *moveFlags) leaving(flags *pflag.FlagSet) {
	flags.BoolVar(&m.leave, "leave-clients", false, "also move services whose clients use the host's address, which stays behind")
}

// single adds the flags of commands that move one workload.
func (m *moveFlags) single(flags *pflag.FlagSet) {
	flags.Var(&m.final, "final-state", "final state on the target: running or stopped (default running)")
	flags.Var(&m.sourceFinal, "source-final-state", "final state on the source: dead, or stopped and fenced (default dead)")
	configs.DurationVar(flags, &m.migrate.Deadline, "deadline", configs.DefaultClient().Migrate.Deadline, "roll back if no verdict comes within this time")
}

// check refuses invalid flags before the cluster is called.
func (m *moveFlags) check() (err error) {
	if word(m.mode) == migration.Auto {
		return errs.New(errs.Invalid, "--mode is live or cold, not %q", m.mode).WithNext("--fallback cold moves it cold if it cannot move live")
	}
	if m.mode, err = modeWith(m.mode, m.fallback); err != nil {
		return err
	}
	if err := m.final.resolve(migration.OpRestore); err != nil {
		return err
	}
	if err := m.sourceFinal.resolve(migration.OpMigrationDump); err != nil {
		return err
	}
	c := configs.DefaultClient()
	c.Migrate = m.migrate
	if c.Migrate.Deadline == 0 {
		c.Migrate.Deadline = configs.DefaultClient().Migrate.Deadline
	}
	if err := flagError(c.Validate()); err != nil {
		return err
	}
	if m.flags.Changed("max-rounds") && m.migrate.MaxRounds == 0 {
		return errs.New(errs.Invalid, "--max-rounds: 0 is not between 1 and 64")
	}
	return m.options(m.migrate).Check()
}

// flagError rewords an error to name flags instead of configuration keys.
func flagError(err error) error {
	var problems configs.Problems
	if !errors.As(err, &problems) {
		return err
	}
	said := make([]string, len(problems))
	for i, p := range problems {
		said[i] = "--" + strings.ReplaceAll(strings.TrimPrefix(p.Key, "migrate."), "_", "-") + ": " + p.What
	}
	return errs.New(errs.Invalid, "%s", strings.Join(said, "; "))
}

// options returns the move's options, from the flags that were given and otherwise from the configuration.
func (m *moveFlags) options(cfg configs.Migrate) workerapi.MoveOptions {
	o := workerapi.MoveOptions{
		Policy: migration.Policy(cfg.Policy), FinalState: migration.FinalState(m.final), SourceFinalState: migration.FinalState(m.sourceFinal),
		FreezeDeadline: m.freeze, Downtime: cfg.Downtime, MaxRounds: cfg.MaxRounds, Tracker: cfg.Tracker, Compression: cfg.Compression, Fill: cfg.Fill,
		Bandwidth: int64(cfg.Bandwidth), Probation: cfg.Probation, Deadline: cfg.Deadline, ResetConnections: m.reset, Mode: word(m.mode),
	}
	if m.leave {
		o.Clients = workerapi.LeaveClients
	}
	for name, take := range map[string]func(){
		"policy":      func() { o.Policy = migration.Policy(m.migrate.Policy) },
		"strict":      func() { o.DowntimeStrict = &m.strict },
		"patience":    func() { o.Patience = &m.quietTimeout },
		"throttle":    func() { o.Throttle = &m.throttle },
		"downtime":    func() { o.Downtime = m.migrate.Downtime },
		"max-rounds":  func() { o.MaxRounds = m.migrate.MaxRounds },
		"tracker":     func() { o.Tracker = m.migrate.Tracker },
		"compression": func() { o.Compression = m.migrate.Compression },
		"fill":        func() { o.Fill = m.migrate.Fill },
		"bandwidth":   func() { o.Bandwidth = limitOf(m.migrate.Bandwidth) },
		"probation":   func() { o.Probation = m.migrate.Probation },
	} {
		if m.flags.Changed(name) {
			take()
		}
	}
	if m.migrate.Deadline != 0 && m.flags.Changed("deadline") {
		o.Deadline = m.migrate.Deadline
	}
	return o
}

// limitOf converts a requested bandwidth limit. An explicit 0 becomes workerapi.Unlimited, to distinguish it from
// unset.
func limitOf(s configs.Size) int64 {
	if s == 0 {
		return workerapi.Unlimited
	}
	return int64(s)
}

// within reports whether d is between 0 and limit.
func within(d, limit time.Duration) bool { return d >= 0 && d <= limit }
