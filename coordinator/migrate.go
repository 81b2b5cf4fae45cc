package coordinator

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/plan"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/reason"
	workerapi "drover/worker/api"
)

// anywhere lets the coordinator choose the target.
const anywhere = "anywhere"

// Migrate checks the record, the options, the tree and the target before it changes anything. It then records the
// migration, and a driver takes over.
func (c *Coordinator) Migrate(ctx context.Context, req api.MigrateRequest) (api.Migration, error) {
	return c.migrateIf(ctx, req, func(workerapi.Inventory) error { return nil })
}

// migrateIf is like Migrate, but lets agrees veto the move after the doctor has inspected the tree.
func (c *Coordinator) migrateIf(ctx context.Context, req api.MigrateRequest, agrees func(workerapi.Inventory) error) (api.Migration, error) {
	l, err := c.leading()
	if err != nil {
		return api.Migration{}, err
	}
	if err := req.Options.Check(); err != nil {
		return api.Migration{}, err
	}
	w, err := c.movable(req.Workload, req.To)
	if err == nil && l.dryRuns.taken(req.Workload) {
		err = errDryRun(req.Workload)
	}
	if err != nil {
		return api.Migration{}, err
	}
	seen, err := c.examine(ctx, l, w, req.To)
	if err == nil {
		err = agrees(seen.inventory)
	}
	if err != nil {
		return api.Migration{}, err
	}
	return c.admit(ctx, l, w, req, seen)
}

// movable returns the workload, or an error if the record rules out moving it to that host.
func (c *Coordinator) movable(name, to string) (record.Workload, error) {
	w, err := c.workloadRecord(name)
	if err != nil {
		return w, err
	}
	switch {
	case w.Migration != "":
		return w, errs.New(errs.Conflict, "%s is being migrated already, by %s", name, w.Migration).WithNext("drover watch %s", w.Migration)
	case w.Life != record.Started:
		return w, errs.New(errs.Conflict, "%s is %s on %s: only a workload that lives can be moved", name, w.Life, w.Owner).WithNext("drover show %s", name)
	case to == w.Owner:
		return w, errs.New(errs.Invalid, "%s is on %s already", name, to).WithNext("choose another host, or \"anywhere\"")
	case to == anywhere:
		return w, nil
	case to == "":
		return w, errs.New(errs.Invalid, "%s: no target is named", name).WithNext("--to HOST, or --to anywhere")
	}
	h, err := c.hostRecord(to)
	if err == nil && h.Cordoned {
		err = c.refuseCordoned(to)
	}
	return w, err
}

// examination is what the doctor saw.
type examination struct {
	target     string
	inventory  workerapi.Inventory
	findings   []workerapi.Finding // of both hosts
	judged     bool                // by the target, too
	sourceBoot string
	targetBoot string
}

// examine has the source inspect the tree and the target judge it. For "anywhere" it tries the next best host as long
// as the doctor refuses.
func (c *Coordinator) examine(ctx context.Context, l *lead, w record.Workload, to string) (examination, error) {
	inv, err := c.inspect(ctx, l, w)
	if err != nil {
		return examination{}, err
	}
	if to != anywhere {
		seen, err := c.judge(ctx, l, w, to, inv)
		if err == nil {
			err = seen.refusal(w.Name)
		}
		return seen, err
	}
	refused := map[plan.Move]string{}
	for {
		target, err := c.chooseTarget(l, w, refused)
		if err != nil {
			return examination{}, err
		}
		seen, err := c.judge(ctx, l, w, target, inv)
		if err == nil {
			err = seen.refusal(w.Name)
		}
		if err == nil || ctx.Err() != nil || seen.unfinished() {
			return seen, err
		}
		refused[plan.Move{Workload: w.Name, Host: target}] = err.Error()
	}
}

func (c *Coordinator) inspect(ctx context.Context, l *lead, w record.Workload) (workerapi.Inventory, error) {
	source, err := c.awake(l, w.Owner)
	if err != nil {
		return workerapi.Inventory{}, err
	}
	inv, err := source.Inspect(ctx, w.Name)
	if err != nil {
		return inv, errs.New(errs.KindOf(err), "look at %s on %s: %w", w.Name, w.Owner, err)
	}
	inv.Spec = w.Spec.WithFound(inv.FoundDirs()) // the source must not decide what the target mounts
	return inv, inv.Spec.CheckFound()
}

func (c *Coordinator) judge(ctx context.Context, l *lead, w record.Workload, to string, inv workerapi.Inventory) (examination, error) {
	seen := examination{target: to, inventory: inv, findings: inv.Findings}
	target, err := c.awake(l, to)
	if err != nil {
		return seen, err
	}
	source, err := c.facts(ctx, l, w.Owner)
	if err != nil {
		return seen, err
	}
	here, err := c.facts(ctx, l, to)
	if err != nil {
		return seen, err
	}
	seen.sourceBoot, seen.targetBoot = source.Boot, here.Boot
	judged, err := target.Judge(ctx, inv)
	if err != nil {
		return seen, errs.New(errs.KindOf(err), "ask host %s whether it can take %s: %w", to, w.Name, err)
	}
	seen.findings, seen.judged = slices.Concat(inv.Findings, judged, notLookedAt(inv, here), settingsNotKept(inv, here), networkNotKept(inv, here)), true
	return seen, nil
}

// notLookedAt warns of the checks that a target of the first release skips.
func notLookedAt(inv workerapi.Inventory, target workerapi.HostFacts) []workerapi.Finding {
	if target.Format > 0 {
		return nil
	}
	var files []string
	for _, f := range inv.Files {
		if f.Digest != "" || f.Unread > 0 || f.Append {
			files = append(files, f.Path)
		}
	}
	if len(files) == 0 && len(inv.Spec.Volumes) == 0 {
		return nil
	}
	const named = 5
	detail := "this host's older release of drover does not look at what volumes would meet here"
	if len(files) > 0 {
		detail += ", and compares files by size and mode only: " + strings.Join(files[:min(named, len(files))], ", ")
	}
	return []workerapi.Finding{{Check: "files", Host: target.Name, Verdict: workerapi.Go, Grade: workerapi.Warning, Detail: detail, Mend: "upgrade it, or compare them by hand"}}
}

// facts returns the host's last reported facts, or asks the host if it has not reported to this leader yet.
func (c *Coordinator) facts(ctx context.Context, l *lead, host string) (workerapi.HostFacts, error) {
	if said := l.presence.of(host).Facts; said.Boot != "" {
		return said, nil
	}
	h, err := c.hostRecord(host)
	if err != nil {
		return workerapi.HostFacts{}, err
	}
	facts, err := c.worker(h).Host(ctx)
	if err != nil {
		return facts, errs.New(errs.KindOf(err), "ask host %s: %w", host, err)
	}
	return facts, nil
}

// refusal returns the error for the findings, or nil if none is NO-GO. It returns errs.Timeout if the only objection is
// that the doctor has not finished.
func (e examination) refusal(workload string) error {
	no, next := e.objections()
	switch {
	case no == "":
		return nil
	case e.unfinished():
		return errs.New(errs.Timeout, "%s cannot move to %s yet: %s", workload, e.target, no).WithNext("%s", next)
	}
	err := errs.New(errs.Refused, "%s cannot move to %s: %s", workload, e.target, no).WithNext("%s", next)
	if slices.ContainsFunc(e.inventory.Findings, func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo && f.Grade != workerapi.Unfinished }) {
		return unmovableError{err}
	}
	return err
}

// objections returns what the doctor's NO-GOs say, "" if there is none, and how to mend the first.
func (e examination) objections() (all, mend string) {
	var no []string
	for _, f := range e.findings {
		if f.Verdict != workerapi.NoGo {
			continue
		}
		no = append(no, fmt.Sprintf("%s on %s: %s", f.Check, f.Host, f.Detail))
		if mend == "" {
			mend = f.Mend
		}
	}
	return strings.Join(no, "; "), mend
}

// unfinished reports whether the only objection to the move is that the doctor has not finished its checks.
func (e examination) unfinished() bool {
	found := false
	for _, f := range e.findings {
		if f.Verdict == workerapi.NoGo && f.Grade != workerapi.Unfinished {
			return false
		}
		found = found || f.Grade == workerapi.Unfinished
	}
	return found
}

// notable returns the findings worth keeping: all but plain GO.
func (e examination) notable() (out []workerapi.Finding) {
	for _, f := range e.findings {
		if f.Verdict != workerapi.Go || f.Grade != "" {
			out = append(out, f)
		}
	}
	return out
}

func (c *Coordinator) admit(ctx context.Context, l *lead, w record.Workload, req api.MigrateRequest, seen examination) (api.Migration, error) {
	stops := req.Options.FinalState == migration.Stopped || req.Options.SourceFinalState == migration.Stopped
	if err := w.Spec.OnlyMoves("left stopped"); err != nil && stops {
		return api.Migration{}, err
	}
	req.Options = req.Options.Resolved()
	id := newMigrationID(w.Name)
	deadline := req.Options.Deadline
	if deadline == 0 {
		deadline = migration.DefaultDeadline
	}
	l.drivers.Inspected(id, seen.inventory)
	_, err := c.node.Propose(ctx, by(ctx), record.Admit{
		Migration: id, Workload: w.Name, Source: w.Owner, Target: seen.target, Epoch: w.Epoch,
		SourceBoot: seen.sourceBoot, TargetBoot: seen.targetBoot, Options: req.Options, Plan: req.Plan,
		Deadline: time.Now().UTC().Add(deadline), Findings: seen.notable(), Found: seen.inventory.Spec.Found(),
	})
	if err != nil {
		l.drivers.NotAdmitted(id)
		return api.Migration{}, err
	}
	return c.Migration(ctx, id)
}

// newMigrationID returns the workload's name, for readability, with a random suffix that makes it unique.
func newMigrationID(workload string) migration.ID {
	if len(workload) > 48 {
		workload = workload[:48]
	}
	return migration.ID(workload + "-" + strings.ToLower(rand.Text()[:8]))
}

// Doctor runs Migrate's checks without starting a migration.
func (c *Coordinator) Doctor(ctx context.Context, name, to string) (api.DoctorReport, error) {
	l, err := c.leading()
	if err != nil {
		return api.DoctorReport{}, err
	}
	w, err := c.movable(name, to)
	if err != nil {
		return api.DoctorReport{}, err
	}
	seen, err := c.examine(ctx, l, w, to)
	if err != nil && !seen.judged {
		return api.DoctorReport{}, err
	}
	out := api.DoctorReport{Workload: name, Source: w.Owner, Target: seen.target, Verdict: workerapi.Go, Findings: seen.findings}
	for _, f := range seen.findings {
		if f.Verdict == workerapi.NoGo || out.Verdict == workerapi.Go {
			out.Verdict = f.Verdict
		}
	}
	return out, nil
}

// LimitMigration changes a migration's limit in the record; its driver tells the source.
func (c *Coordinator) LimitMigration(ctx context.Context, id migration.ID, bytesPerSecond int64) (api.Migration, error) {
	if _, err := c.leading(); err != nil {
		return api.Migration{}, err
	}
	if _, err := c.node.Propose(ctx, by(ctx), record.Bandwidth{Migration: id, BytesPerSecond: bytesPerSecond}); err != nil {
		return api.Migration{}, err
	}
	return c.Migration(ctx, id)
}

// AbortMigration proposes ABORT from whatever undecided phase the migration is in.
func (c *Coordinator) AbortMigration(ctx context.Context, id migration.ID, why string) (api.Migration, error) {
	if why == "" {
		why = "aborted by " + by(ctx)
	}
	for refused := migration.Phase(""); ; {
		if _, err := c.leading(); err != nil {
			return api.Migration{}, err
		}
		m, err := c.migrationRecord(id)
		if err != nil {
			return api.Migration{}, err
		}
		switch m.Verdict() {
		case migration.Abort:
			return c.Migration(ctx, id)
		case migration.Commit, migration.Reclaim:
			return api.Migration{}, errs.New(errs.Conflict, "migration %s can no longer be aborted: its verdict is %s", id, m.Verdict()).
				WithNext("move %s back when it has ended", m.Workload)
		}
		_, err = c.node.Propose(ctx, by(ctx), record.Step{Migration: id, From: m.Phase, Epoch: m.Epoch, Events: []migration.Event{migration.EvAbort}, Reason: why, Code: reason.AskedFor})
		if err != nil && (errs.KindOf(err) != errs.Conflict || refused == m.Phase) {
			return api.Migration{}, err
		} // after a first conflict the phase is another one: look again
		if err != nil {
			refused = m.Phase
		}
	}
}
