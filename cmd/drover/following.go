package main

import (
	"bufio"
	"cmp"
	"context"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// follow shows a migration until its end and returns how it ended, as an error if it did not succeed.
func (a *app) follow(ctx context.Context, c *cluster, m api.Migration) error {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	f := &following{app: a, cluster: c, last: m, interrupts: signals, aborted: make(chan error, 1), answers: make(chan string, 1)}
	err := f.run(ctx)
	if !f.asked { // or else a second ctrl-C may be on its way, and would end the process before it has said how it went
		signal.Stop(signals)
	}
	return err
}

// following is a migration that the user watches and may abort.
type following struct {
	*app
	cluster    *cluster
	last       api.Migration
	interrupts <-chan os.Signal
	asked      bool        // an abort was offered or requested, after a first ctrl-C
	aborting   bool        // an abort was sent and is not answered yet
	aborted    chan error  // the cluster's answer to the abort
	undone     bool        // the cluster accepted the abort
	answers    chan string // what the person typed
}

func (f *following) run(ctx context.Context) error {
	events, ended := watchMigration(ctx, f.cluster, f.last.ID)
	var others otherMembers
	for {
		select {
		case e := <-events:
			if e.note != "" {
				f.Say("%s", e.note)
				continue
			}
			f.last = e.value
			progress := render.SetProgress{MigrationProgress: render.MigrationProgress(e.value), Others: others.of(ctx, f.cluster, e.value)}
			if err := f.Update(progress); err != nil {
				return err
			}
		case err := <-ended:
			if err != nil {
				return err
			}
			if next := f.last.Repeat.Migration; next != "" {
				f.Say("the live move was rolled back: %s", render.OneLine(f.last.Reason))
				f.Say("falling back to a cold move, as %s", next)
				events, ended = watchMigration(ctx, f.cluster, next)
				others = otherMembers{}
				continue
			}
			f.awaitAnswer()
			return f.end(ctx)
		case <-f.interrupts:
			if f.asked {
				return f.leave()
			}
			f.asked = true
			f.offerAbort(ctx)
		case answer := <-f.answers:
			f.Answered()
			f.asked = false
			if answer = strings.ToLower(strings.TrimSpace(answer)); answer == "y" || answer == "yes" {
				f.abort(ctx)
			}
		case err := <-f.aborted:
			f.heard(err)
		}
	}
}

// leave stops watching. It first waits for the answer to a pending abort, because ctrl-C may be pressed twice in quick
// succession.
func (f *following) leave() error {
	f.Answered()
	f.awaitAnswer()
	what := "goes on in the cluster"
	if f.undone {
		what = "is rolled back"
	}
	return errs.New(errs.Failed, "stopped watching: %s %s", f.last.ID, what).WithNext("drover watch %s", f.last.ID)
}

// heard reports the result of the abort.
func (f *following) heard(err error) {
	f.aborting, f.undone = false, err == nil
	if err != nil {
		f.Say("it cannot be aborted: %s", render.OneLine(err.Error()))
	}
}

// answerTime is how long to wait for the answer to an abort if the migration has ended meanwhile.
const answerTime = 5 * time.Second

// awaitAnswer waits for the result of a pending abort. The reason for a refusal may arrive after the migration has
// ended.
func (f *following) awaitAnswer() {
	if !f.aborting {
		return
	}
	select {
	case err := <-f.aborted:
		f.heard(err)
	case <-f.interrupts:
	case <-time.After(answerTime):
	}
}

// offerAbort asks the user whether to abort. If it cannot prompt, or with --json, it aborts at once.
func (f *following) offerAbort(ctx context.Context) {
	if !f.asks || f.json {
		f.abort(ctx)
		return
	}
	f.Question("\nabort, and leave " + f.last.Workload + " on " + f.last.Source + "? [y/N] (ctrl-C again: stop watching, it goes on) ")
	go func() {
		line, _ := bufio.NewReader(f.in).ReadString('\n')
		f.answers <- line
	}()
}

// abort requests a rollback. The watch reports the outcome like any other end.
func (f *following) abort(ctx context.Context) {
	f.asked, f.aborting = true, true
	f.Say("aborting: %s is rolled back to %s, unless the move is already decided; ctrl-C again stops watching", f.last.Workload, f.last.Source)
	id := f.last.ID
	go func() {
		_, err := f.cluster.AbortMigration(ctx, id, "interrupted by the operator")
		f.aborted <- err
	}()
}

func (f *following) end(ctx context.Context) error {
	if err := f.Conclude(render.Moved(f.last)); err != nil {
		return err
	}
	return cmp.Or(outcome(f.last), f.awaitSetMembers(ctx, f.last.With))
}

// outcome returns nil if the migration moved its workload unharmed, and an error otherwise.
func outcome(m api.Migration) error {
	for _, why := range m.Reasons {
		if why.Code == reason.HoldBroken && m.Verdict != migration.Abort {
			return errs.New(errs.Failed, "%s", why.Text).WithNext("%s", why.Command)
		}
	}
	if m.Crash.Code != "" {
		return errs.New(errs.Failed, "%s has moved to %s, but lost its memory and connections: %s", m.Workload, m.Target, m.Crash.Text).
			WithNext("%s", m.Crash.Command)
	}
	if m.Phase != migration.RolledBack {
		return faultError(m.Faults)
	}
	how := "was not moved to " + m.Target
	if m.Verdict == migration.Reclaim {
		how = "was taken back from " + m.Target
	}
	next := m.Next
	if next == "" {
		state := " as before"
		if m.Options.IsCold() {
			state = ", and was restarted there if the move had stopped it"
		}
		next = m.Workload + " is on " + m.Source + state + "; drover show " + string(m.ID) + " tells the whole story"
	}
	why := cmp.Or(m.Reason, "no reason was recorded")
	if m.Repeat.Refused != "" {
		why += "; it was not repeated cold: " + m.Repeat.Refused
	}
	return errs.New(errs.Aborted, "%s %s: %s", m.Workload, how, why).WithNext("%s", next)
}

// faultError returns the error for the faults that were found after a move or a recovery, or nil if there is none.
func faultError(faults []reason.Reason) error {
	if len(faults) == 0 {
		return nil
	}
	var texts []string
	for _, f := range faults {
		texts = append(texts, f.Text)
	}
	return errs.New(errs.Failed, "%s", strings.Join(texts, "; ")).WithNext("%s", faults[0].Command)
}

// lostNote tells the user that a watch has lost its coordinator.
const lostNote = "lost the coordinator; what is under way goes on, asking the others"

// watcher returns a client whose watches tell the user when they lose their coordinator.
func (a *app) watcher(c *cluster) *client.Client {
	return c.onLost(func() { a.Say("%s", lostNote) })
}

// event is something a watcher has seen: a migration's state, or a note about the watching itself.
type event struct {
	value api.Migration
	note  string
}

// watchMigration watches a migration in the background. It returns a channel of its events and one for its result.
func watchMigration(ctx context.Context, c *cluster, id migration.ID) (<-chan event, <-chan error) {
	events, ended := make(chan event), make(chan error, 1)
	send := func(e event) error {
		select {
		case events <- e:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	noting := c.onLost(func() { _ = send(event{note: lostNote}) }) // the watch sees the end of ctx itself
	go func() {
		ended <- noting.WatchMigration(ctx, id, func(m api.Migration) error { return send(event{value: m}) })
	}()
	return events, ended
}
