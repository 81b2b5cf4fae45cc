package prepare

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os/exec"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/host/accounts"
	"drover/worker/host/packages"
)

const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Target prepares this host.
type Target struct {
	Host      string
	Dir       string // in the worker's state directory, for apt's log and the history
	Workloads func(context.Context) ([]workload.Status, error)
	Accounts  *accounts.Store
	// OwnServices names services that keep this host from being the replacement of a table's host.
	OwnServices func(ctx context.Context, from accounts.Table, except string) ([]string, error)
	Log         *slog.Logger

	Receiver
	lastSum sumCache
}

// progress reports a step.
type progress func(format string, args ...any)

// job is one call of Prepare.
type job struct {
	order   workerapi.PrepareOrder
	say     progress
	apt     apt
	history *history

	// sources and owners are set by compare.
	sources []source
	owners  owners
}

// Prepare implements workerapi.Calls.
func (t *Target) Prepare(ctx context.Context, o workerapi.PrepareOrder, send func(workerapi.PrepareReport) error) error {
	if err := checkNames(o); err != nil {
		return err
	}
	say := func(format string, args ...any) {
		_ = send(workerapi.PrepareReport{Doing: fmt.Sprintf(format, args...)}) // ctx ends if nobody listens
	}
	lock, err := lockDir(ctx, t.Dir, say)
	if err != nil {
		return err
	}
	defer lock.Close()
	j := &job{order: o, say: say, apt: apt{t.Dir, lock, say}, history: readHistory(t.Dir)}
	if o.Disable {
		err = t.disable(ctx, j)
	}
	if o.Install && err == nil {
		err = t.install(ctx, j)
	}
	if err != nil {
		return err
	}
	p, err := t.compare(ctx, j)
	if err != nil {
		return err
	}
	if o.Install {
		if err := t.remember(j, p); err != nil {
			return err
		}
	}
	p.markUnavailable(j.history.Unavailable, o.Install)
	if o.Disable {
		p.markStillEnabled()
	}
	return send(p.report())
}

// remember notes for what this host was prepared, and whether it has got all. left is what it lacks.
func (t *Target) remember(j *job, left *plan) error {
	isWhole := !left.isBlocked() && len(left.doable(workerapi.MissingPackage)) == 0
	for _, s := range j.sources {
		j.history.Hosts[s.Host] = ""
		if isWhole {
			j.history.Hosts[s.Host] = s.Sum
		}
		for _, n := range s.needs {
			j.history.Workloads = appendNew(j.history.Workloads, n.Workload)
		}
	}
	return j.history.save(t.Dir)
}

// disable keeps the workloads' units from starting at boot, also those whose files have just come.
func (t *Target) disable(ctx context.Context, j *job) error {
	if !supervisor.Booted() {
		return nil
	}
	if _, err := run(ctx, "systemctl", "daemon-reload"); err != nil {
		return err
	}
	p, err := t.compare(ctx, j)
	if err != nil {
		return err
	}
	return t.runSteps(ctx, p.doable(workerapi.MissingDisabling), j.say)
}

// install adds the accounts first, because a package would give its own another number.
func (t *Target) install(ctx context.Context, j *job) error {
	p, err := t.compare(ctx, j)
	if err != nil {
		return err
	}
	daemons := p.doable(workerapi.MissingDaemon) // those that are not installed yet
	if len(j.history.Renumbering) > 0 || j.apt.wasInterrupted() {
		if err := t.finishRenumbering(ctx, j); err != nil {
			return err
		}
		if err := j.apt.finish(ctx); err != nil {
			return err
		}
		if p, err = t.compare(ctx, j); err != nil {
			return err
		}
	}
	if p.isBlocked() {
		return nil
	}
	if err := t.mergeAccounts(ctx, j, p); err != nil {
		return err
	}
	if err := t.installPackages(ctx, j, p.doableWishes()); err != nil {
		return err
	}
	if p, err = t.compare(ctx, j); err != nil {
		return err
	}
	holds := p.doable(workerapi.MissingHold)
	for _, s := range holds {
		j.history.Held = appendNew(j.history.Held, s.Name)
	}
	if err := cmp.Or(j.history.save(t.Dir), t.runSteps(ctx, append(holds, p.doable(workerapi.MissingTimer)...), j.say)); err != nil {
		return err
	}
	if slices.ContainsFunc(p.doableWishes(), func(w wish) bool { return w.isNeeded }) { // the next steps may need that package
		return nil
	}
	if err := t.runSteps(ctx, daemons, j.say); err != nil {
		return err
	}
	for _, s := range p.doable(workerapi.MissingLocale) {
		j.say("generating the locale %s", s.Name)
		if err := generateLocale(context.WithoutCancel(ctx), s.Name); err != nil {
			return err
		}
	}
	return nil
}

// installPackages adds the other hosts' sources, and installs what apt can get. The history says why it could not get the rest.
func (t *Target) installPackages(ctx context.Context, j *job, wishes []wish) error {
	if !hasApt() {
		return nil
	}
	for _, s := range j.sources {
		files, _ := aptFilesFor("", s.HostNeeds)
		for _, f := range files {
			j.say("adding %s", f.Path)
			if err := writeAptFile("", f); err != nil {
				return err
			}
		}
	}
	if len(wishes) == 0 {
		return nil
	}
	before, h := packages.ReadDatabase(""), j.history
	var ownHolds []string
	for _, w := range wishes {
		delete(h.Unavailable, w.Name)
		if before.Packages[w.Name].Held {
			ownHolds = append(ownHolds, w.Name)
		}
	}
	if len(ownHolds) > 0 { // they come back with the next step, if the other host still has them
		if _, err := run(ctx, append([]string{"apt-mark", "unhold"}, ownHolds...)...); err != nil {
			return err
		}
	}
	arguments, err := j.apt.choose(ctx, wishes, h.Unavailable)
	if err != nil {
		return err
	}
	var automatic []string
	for _, w := range wishes {
		if _, had := before.Packages[w.Name]; had || h.Unavailable[w.Name] != "" {
			continue
		}
		h.Installed = appendNew(h.Installed, w.Name)
		if w.Automatic && !w.isNeeded {
			automatic = append(automatic, w.Name)
		}
	}
	if err := h.save(t.Dir); err != nil || len(arguments) == 0 {
		return err
	}
	t.Log.Warn("installing packages for the workloads of other hosts", "packages", arguments)
	err = j.apt.install(ctx, arguments)
	for name := range packages.ReadDatabase("").Packages { // also the dependencies, whose timers count
		if _, had := before.Packages[name]; !had {
			h.Installed = append(h.Installed, name)
		}
	}
	h.Installed = slices.Compact(slices.Sorted(slices.Values(h.Installed)))
	if err = cmp.Or(err, h.save(t.Dir)); err == nil && len(automatic) > 0 {
		_, err = run(ctx, append([]string{"apt-mark", "auto"}, automatic...)...)
	}
	return err
}

// runSteps interrupts no command, so that none leaves half of its changes.
func (t *Target) runSteps(ctx context.Context, steps []step, say progress) error {
	for _, s := range steps {
		if err := ctx.Err(); err != nil {
			return err
		}
		say("%s", strings.Join(s.command, " "))
		t.Log.Info("preparing this host", "command", s.command)
		if _, err := run(context.WithoutCancel(ctx), s.command...); err != nil {
			return err
		}
	}
	return nil
}

// run returns all that a command says.
func run(ctx context.Context, words ...string) (string, error) {
	cmd := exec.CommandContext(ctx, findProgram(words[0], systemPath), words[1:]...)
	cmd.Env = []string{"PATH=" + systemPath}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", errs.New(errs.Failed, "%s: %w: %s", strings.Join(words, " "), err, lastLines(string(out), 3)).
			WithNext("remove the cause on that host, and repeat the command")
	}
	return strings.TrimSpace(string(out)), nil
}

func lastLines(text string, n int) string {
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return strings.ToValidUTF8(strings.Join(lines[max(0, len(lines)-n):], "; "), "")
}
