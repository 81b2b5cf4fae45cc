package prepare

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/supervisor"
)

const systemPath = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"

// Target prepares this host.
type Target struct {
	Host      string
	Dir       string // for apt's log; it survives a reboot
	Workloads func(context.Context) ([]workload.Status, error)
	Log       *slog.Logger

	Receiver
}

// progress reports a step.
type progress func(format string, args ...any)

// Prepare implements workerapi.Calls.
func (t *Target) Prepare(ctx context.Context, o workerapi.PrepareOrder, send func(workerapi.PrepareReport) error) error {
	if err := checkNames(o.Needs); err != nil {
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
	var unavailable []string
	if o.Disable {
		err = t.disable(ctx, o.Needs, say)
	}
	if o.Install && err == nil {
		unavailable, err = t.install(ctx, o.Needs, lock, say)
	}
	if err != nil {
		return err
	}
	p, err := t.compare(ctx, o.Needs)
	if err != nil {
		return err
	}
	if p.markUnavailable(unavailable); o.Disable {
		p.markStillEnabled()
	}
	return send(p.report())
}

// disable keeps the workloads' units from starting at boot, also those whose files have just come.
func (t *Target) disable(ctx context.Context, needs []workerapi.Needs, say progress) error {
	if !supervisor.Booted() {
		return nil
	}
	if _, err := run(ctx, "systemctl", "daemon-reload"); err != nil {
		return err
	}
	p, err := t.compare(ctx, needs)
	if err != nil {
		return err
	}
	return t.runSteps(ctx, p.doable(workerapi.MissingDisabling), say)
}

// install adds the accounts first, because a package would give its own another number. It returns the packages that apt
// cannot get.
func (t *Target) install(ctx context.Context, needs []workerapi.Needs, lock *os.File, say progress) (unavailable []string, err error) {
	p, err := t.compare(ctx, needs)
	if err != nil || p.isBlocked() {
		return nil, err
	}
	if err := t.runSteps(ctx, p.doable(workerapi.MissingGroup, workerapi.MissingUser, workerapi.MissingMembership), say); err != nil {
		return nil, err
	}
	var names []string
	for _, s := range p.doable(workerapi.MissingPackage, workerapi.MissingModule) {
		names = appendNew(names, s.Name)
	}
	if len(names) > 0 {
		t.Log.Warn("installing packages for the workloads of other hosts", "packages", names)
		if unavailable, err = (apt{t.Dir, lock, say}).install(ctx, names); err != nil {
			return nil, err
		}
	}
	wanted := len(p.doable(workerapi.MissingPackage))
	if p.markUnavailable(unavailable); len(p.doable(workerapi.MissingPackage)) < wanted { // the next steps may need that package
		return unavailable, nil
	}
	if err := t.runSteps(ctx, p.doable(workerapi.MissingDaemon), say); err != nil {
		return nil, err
	}
	for _, s := range p.doable(workerapi.MissingLocale) {
		say("generating the locale %s", s.Name)
		if err := generateLocale(context.WithoutCancel(ctx), s.Name); err != nil {
			return nil, err
		}
	}
	return unavailable, nil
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
