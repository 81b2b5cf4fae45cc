package year

import (
	"context"
	"encoding/json"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/testenv/internal/fixture"
	"drover/testenv/year/script"
)

// attention is how long the operator watches a command before pressing ctrl-C. What it has begun must end all the same.
const attention = 20 * time.Second

// answer is how a command ended.
type answer struct {
	out, complaint string
	code           int
}

func (a answer) ok() bool { return a.code == 0 }

// unavailable reports whether the command has not reached the cluster, or has not heard its answer.
func (a answer) unavailable() bool {
	return a.code == errs.Unavailable.ExitCode() || a.code == errs.Timeout.ExitCode() || a.code < 0
}

// readAllPoints reports whether `points verify` has come to its end on every host, with or without damage.
func (a answer) readAllPoints() bool { return a.ok() || verdict.MatchString(a.complaint) }

var verdict = regexp.MustCompile(`(?m)(has damaged (restore|off-site) points|has no restore point|has no point of it)$`)

func (a answer) interrupted() bool {
	return strings.Contains(a.complaint, "drover: interrupted") || strings.Contains(a.complaint, "cancelling; ")
}

// advice returns the next step of its error.
func (a answer) advice() string {
	_, next, _ := strings.Cut(a.complaint, "\n  → ")
	next, _, _ = strings.Cut(next, "\n")
	return next
}

// typeIn runs drover at the desk. It presses ctrl-C after that time, and kills a command that goes on for long after it.
func (w *world) typeIn(interrupt time.Duration, args ...string) answer {
	ctx, cancel := context.WithTimeout(w.ctx, interrupt+attention/2)
	defer cancel()
	var out, complaint strings.Builder
	cmd := w.desk.Command(ctx, append([]string{program}, args...)...)
	cmd.Stdout, cmd.Stderr = &out, &complaint
	strike := w.ambush(args[0])
	if err := cmd.Start(); err != nil {
		return answer{complaint: err.Error(), code: -1}
	}
	orphan := make(chan string)
	go func() { orphan <- strike(ctx, cmd.Process) }()
	defer time.AfterFunc(interrupt, func() { cmd.Process.Signal(os.Interrupt) }).Stop()
	cmd.Wait()
	cancel()
	if id := <-orphan; id != "" { // the operator opens another terminal
		a := w.typeIn(interrupt, "watch", "operation/"+id)
		if strings.Contains(a.complaint, "stopped watching") {
			a.code = -1
		}
		return a
	}
	if strings.Contains(complaint.String(), "\ngoroutine ") {
		w.broke(0, "drover %s has crashed:\n%s", strings.Join(args, " "), &complaint)
	}
	return answer{out.String(), complaint.String(), cmd.ProcessState.ExitCode()}
}

// ask decodes what a command prints, and reports whether it could.
func (w *world) ask(v any, args ...string) bool {
	return json.Unmarshal([]byte(w.typeIn(attention/4, append(args, "--json")...).out), v) == nil
}

// read asks the cluster from the desk, and reports whether it has answered.
func read[T any](w *world, v *T, q fixture.Query[T]) bool {
	ctx, cancel := context.WithTimeout(w.ctx, attention/4)
	defer cancel()
	answer, err := fixture.ReadFrom(ctx, w.desk, q)
	if err == nil {
		*v = answer
	}
	return err == nil
}

// do types a command that changes something.
func (w *world) do(args ...string) answer { return w.doUntil(attention, args...) }

func (w *world) doUntil(interrupt time.Duration, args ...string) answer {
	if w.ctx.Err() != nil {
		return answer{code: -1}
	}
	if args[0] == "rm" || args[0] == "release" { // the operator notes where its data stays
		w.look()
	}
	if !slices.Contains(args, moverKey) { // what a mover asks for excuses nothing
		w.intents.note(script.WithMembers(args))
		w.noteWipes(script.WithMembers(args))
	}
	began := time.Now()
	a := w.typeIn(interrupt, args...)
	w.updates.note(args, began, a.ok())
	said := a.out + a.complaint
	w.trace.note("$ drover %s   (since %s, exit code %d)\n%s", strings.Join(args, " "), began.Format(clock), a.code, said[max(0, len(said)-900):])
	w.trace.count(map[bool]string{true: "commands that succeeded", false: "commands that failed or were interrupted"}[a.ok()], 1)
	if (args[0] == "rm" && !slices.Contains(args, "--host") || args[0] == "release") && (a.ok() || a.unavailable() || a.interrupted()) {
		for _, name := range script.WithMembers(args)[1:] {
			w.intents.add(letGo, name)
		}
	}
	if args[0] == "recover" {
		w.look()
	}
	return a
}

// obey types what an advice offers, if anything. dead names a host that is off, or is "".
func (w *world) obey(advice, dead string) {
	w.obeyBy(w.doUntil, advice, dead)
}

// obeyBy is obey with a function that types each command. It goes on after a failure, since that step may be done already.
func (w *world) obeyBy(do func(time.Duration, ...string) answer, advice, dead string) {
	for i, args := range script.AdvisedSteps(advice, dead) {
		if args[0] == "adopt" && args[1] == "--all" {
			if args = w.withAddresses(args); args == nil {
				return
			}
		}
		if i == 0 {
			w.trace.note("obeying: %s", advice)
			w.trace.count("pieces of advice that were followed", 1)
		}
		do(attention, args...)
	}
}

// doAndObey types a command, and then what its error advises.
func (w *world) doAndObey(interrupt time.Duration, args ...string) answer {
	a := w.doUntil(interrupt, args...)
	if !a.ok() {
		w.obey(a.advice(), "")
	}
	return a
}

// intent is a state that an operator has asked for, and undoes after the round, or something that the world has done.
// Nothing else excuses such a state.
type intent string

const (
	ended       intent = "ended"
	paused      intent = "paused"
	removed     intent = "removed"
	letGo       intent = "let go" // removed, and drover has not refused that
	unprotected intent = "unprotected"
	limited     intent = "limited"   // of a host, or of "plan"
	damaged     intent = "damaged"   // its points, by the world
	verified    intent = "verified"  // its damaged points; they no longer count as damaged then
	forgotten   intent = "forgotten" // of "record": it was replaced by an older or an empty one

	wiped      intent = "wiped"      // its tree was killed, or an operator has asked for another
	chilled    intent = "chilled"    // it may be moved cold
	recovered  intent = "recovered"  // by an operator
	reverted   intent = "reverted"   // it may have got an earlier spec
	hosted     intent = "hosted"     // of "WORKLOAD HOST": a copy was seen there
	down       intent = "down"       // a host has lost its processes
	struck     intent = "struck"     // a machine had a fault
	maintained intent = "maintained" // a host was rebooted by a maintenance
	flashed    intent = "flashed"    // a host gets new firmware
	filled     intent = "filled"     // of "disks"
	reloaded   intent = "reloaded"   // of "firewalls"
	patched    intent = "patched"    // of "units"
	archived   intent = "archived"   // of "bucket", or of "unlisted" until the operator has verified it
)

// intents has those of the round, by workload or host. It is safe for concurrent use.
type intents struct{ sync.Map }

func (i *intents) add(what intent, of string) { i.Store(string(what)+" "+of, true) }

func (i *intents) has(what intent, of string) bool {
	_, has := i.Load(string(what) + " " + of)
	return has
}

func (i *intents) drop(what intent, of string) { i.Delete(string(what) + " " + of) }

// note adds what a command asks for.
func (i *intents) note(args []string) {
	for _, name := range slices.Concat(script.Workloads, script.Workers, []string{"plan"}) {
		switch {
		case !slices.Contains(args, name):
		case args[0] == "stop" || slices.Contains(args, "dead"):
			i.add(ended, name)
		case slices.Contains(args, "--final-state"):
			i.add(paused, name)
		case args[0] == "rm" && !slices.Contains(args, "--host") || args[0] == "release":
			i.add(removed, name)
			i.add(ended, name)
			i.add(unprotected, name)
		case args[0] == "unprotect":
			i.add(unprotected, name)
		case len(args) > 1 && args[1] == "limit":
			i.add(limited, name)
		case slices.Contains(args, "patch-firmware"):
			i.add(flashed, name)
		}
	}
}
