package evidence

import (
	"fmt"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Word is a host's fresh report on a migration that may need a person's decision.
type Word struct {
	api.Answer
	Early bool // it is silent, but not for long enough to conclude anything
	Lives bool // it reports the workload alive at the commit's epoch or later
	Files bool // target: all of the tree's files are on its disks
	Some  bool // target: it has files of the tree, which may be incomplete
	Gone  bool // target: it has lost a whole volume of the tree
	Lost  bool // it reports that the workload went down with the host, at the commit's epoch or later
}

// Take copies a session's state into w.
func (w *Word) Take(st workerapi.SessionState) {
	w.Answer.Take(st)
	w.Files = st.FilesOnDisk()
	w.Some, w.Gone = st.Files == workerapi.FilesIncomplete, st.Files == workerapi.FilesMissing
}

// answers reports whether the host is a member and responds at all.
func (w Word) answers() bool { return w.Silent.IsZero() && !w.Removed }

// Assess returns what m waits for and which decisions a person may make, given both hosts' fresh reports. It is pure.
// Only Assess checks a decision against the evidence; the record checks only the phase.
func Assess(m record.Migration, w record.Workload, source, target Word) api.Situation {
	a := &assessment{m: m, spec: w.Spec, source: source, target: target, Situation: api.Situation{
		Migration: m.ID, Workload: m.Workload, Source: m.Source, Target: m.Target, Epoch: w.Epoch, Owner: w.Owner, Phase: m.Phase,
		Verdict: m.Verdict(), Waiting: m.Note, Answers: []api.Answer{source.Answer, target.Answer}, Choices: []api.Choice{}, Because: []string{},
	}}
	switch {
	case m.Phase.Final():
		a.because("it has ended: nothing is left to decide")
	case !m.Phase.Decided():
		a.because("it has no verdict yet, and gets one by itself: the coordinators abort what does not go on, at %s at the latest; drover abort %s does so now", at(m.Deadline), m.ID)
	case m.NoteCode == reason.WaitsForDecision:
		a.unfit()
	case m.Phase == migration.Committed, m.Phase == migration.Released && !m.ProbationOver:
		a.undetermined()
	case m.Phase == migration.Released:
		a.ending()
	default:
		a.undoing()
	}
	return a.Situation
}

type assessment struct {
	m              record.Migration
	spec           workload.Spec
	source, target Word
	api.Situation
}

func (a *assessment) because(format string, args ...any) {
	a.Because = append(a.Because, fmt.Sprintf(format, args...))
}

func (a *assessment) may(d api.Decision, host, first, then string) {
	if len(a.m.With) > 0 && d == api.TargetIsDead && a.m.Verdict() == migration.Commit && !a.m.ProbationOver {
		then += ". The other services of its set go back too, if " + a.m.Source + " answers, and lose what they have written since the move"
	}
	a.Choices = append(a.Choices, api.Choice{Decision: d, Host: host, First: first, Then: then})
}

// speaks reports whether a host's state can be known without a person's decision. If so, it notes why.
func (a *assessment) speaks(w Word, boot string) bool {
	switch {
	case w.Removed:
		a.because("host %s is no longer in the cluster: the coordinators wait for nothing from it", w.Host)
	case w.Early:
		a.because("host %s does not answer since %s, which is too short to say that it stays so: ask again in a few seconds", w.Host, at(w.Silent))
	case boot != "" && w.Boot != "" && boot != w.Boot:
		a.because("host %s has booted since admission (boot id %s, then %s): that proves every copy of then dead, without anybody's word", w.Host, boot, w.Boot)
	case w.answers() && w.Error != "":
		a.because("host %s answers, though not as it should: %s; mend its worker, which then says itself what runs there", w.Host, w.Error)
	case w.answers():
		a.because("host %s answers: %s; it says itself what becomes of its part", w.Host, stepOf(w))
	default:
		return false
	}
	return true
}

func stepOf(w Word) string {
	if w.Absent {
		return "it knows nothing of this migration"
	}
	return fmt.Sprintf("its session is %q", w.Step)
}

// undetermined assesses a migration after COMMIT with the source still held. The outcome depends on whether the
// target's tree is alive.
func (a *assessment) undetermined() {
	m := a.m
	ran := "may have run"
	if m.Phase == migration.Released {
		ran = "ran"
	}
	first := fmt.Sprintf("power %s off and keep it off, by its management board, its hypervisor or its plug; that its network is cut is not enough: clients near it may still reach it, and it may come back. "+
		"If it can be booted again, do that instead and start its worker: another boot id is proof, and nobody's word is needed", m.Target)
	boot, holds, resumes := m.TargetBoot, "its own, frozen, whole and with its connections", "lets it go on as it was when it was frozen"
	if m.Options.IsCold() { // a reboot does not show that it has served nobody
		boot, holds, resumes = "", "its files as they were when it stopped", "starts it on those"
	}
	switch {
	case a.target.Absent && a.target.answers() && a.target.Lives:
		a.because("host %s knows nothing of this migration, and says that %s lives there: only that it does may be decided", m.Target, m.Workload)
		a.alive(fmt.Sprintf("look on %s that it is this copy, and that it serves", m.Target))
		return
	case a.target.Absent && a.target.answers():
		a.because("host %s answers, and knows nothing of this migration: its state directory was lost or is another one, and a copy may run there that its worker does not know", m.Target)
		first = fmt.Sprintf("look on %s for processes of %s, and end them all", m.Target, m.Workload)
	case a.speaks(a.target, boot):
		return
	default:
		a.because("host %s does not answer since %s, and COMMIT gave %s to it: the service %s there and may run now. %s still holds %s", m.Target, at(a.target.Silent), m.Workload, ran, m.Source, holds)
	}
	then := fmt.Sprintf("RECLAIM: %s owns %s again, and %s. What the service has done on %s since is lost. If it still runs there, there are two",
		m.Source, m.Workload, resumes, m.Target)
	a.may(api.TargetIsDead, m.Target, first, then+a.filesLeft())
	a.alive(fmt.Sprintf("log in on %s, or ask it as a client, and see that %s runs and serves there", m.Target, m.Workload))
}

// filesLeft says what a RECLAIM means for the files that the tree may have changed on the target.
func (a *assessment) filesLeft() (text string) {
	if len(a.spec.Carried()) > 0 {
		text = fmt.Sprintf(". Its volumes on %s are set aside, and drover show host/%[1]s lists them", a.m.Target)
	}
	if shared := a.spec.Shared(); len(shared) > 0 && !a.m.Options.IsCold() {
		text += fmt.Sprintf(". Its shared files in %s may be newer than its memory, which damages a database", strings.Join(shared, " and "))
	}
	return text
}

func (a *assessment) alive(first string) {
	a.may(api.TargetIsAlive, a.m.Target, first, fmt.Sprintf("%s ends its held copy, and %s's is the only one. If it does not live, it is lost", a.m.Source, a.m.Target))
}

// unfit assesses a migration after COMMIT whose tree has ended on the target, and for which neither host is known to be
// right: the target's files may be incomplete, its tree may have done its work, or nobody knows how long it has served.
func (a *assessment) unfit() {
	m := a.m
	a.because("%s", m.Note)
	since := at(m.Entered(migration.Frozen))
	if m.Reconstructed() {
		since = "the move"
	}
	first := fmt.Sprintf("see what %s has done on %s since %s (drover logs %[1]s), and that it may be lost or done again", m.Workload, m.Target, since)
	if shared := a.spec.Shared(); len(shared) > 0 {
		first += fmt.Sprintf("; see that nothing has changed in %s, or put those files back as they were, from a snapshot, say", strings.Join(shared, " and "))
	}
	a.may(api.TargetIsDead, m.Target, first, fmt.Sprintf("RECLAIM: %s owns %s again, and lets it go on as it was when it was frozen. What it has done on %s is lost",
		m.Source, m.Workload, m.Target)+a.filesLeft())
	a.giveUp()
}

// giveUp offers the choice to stay on the target, if that has the files that moved with the tree.
func (a *assessment) giveUp() {
	m, first := a.m, "nothing: it lets no second copy run"
	if carried := a.spec.Carried(); len(carried) > 0 && !a.target.Files {
		if a.target.Gone || !a.target.Some && !a.target.Lost {
			a.because("the files in %s came to %s with the service, and are not known to be there: those of %s may be the last, so its copy cannot be given up", strings.Join(carried, " and "), m.Target, m.Source)
			return
		}
		first = fmt.Sprintf("see that the files in %s are whole on %s, with the program's own check: they may not all have reached its disks", strings.Join(carried, " and "), m.Target)
	}
	a.may(api.SourceIsDead, m.Source, first, fmt.Sprintf(
		"%s stays on %s with what it has written, and its program recovers from its files as after any crash. %s keeps its frozen copy for a day", m.Workload, m.Target, m.Source))
}

// ending assesses a migration after probation: the source must end its tree, and then the target must drop its images.
func (a *assessment) ending() {
	m := a.m
	if !m.Fenced(migration.Source) && a.source.Step != workerapi.StepDone && !a.source.Absent && !a.speaks(a.source, "") {
		a.because("host %s does not answer since %s: it has not said that its copy has ended. It is held there without a say, and can never run again but by a person's doing", m.Source, at(a.source.Silent))
		a.may(api.SourceIsDead, m.Source, "nothing: it makes nobody run. See that the host will not be back soon",
			fmt.Sprintf("the migration ends, and %s can be moved again. Should %s come back, it ends its held copy then", m.Workload, m.Source))
	}
	if !m.Fenced(migration.Target) && a.target.Step != workerapi.StepDone && !a.target.Absent && !a.speaks(a.target, "") {
		a.because("host %s does not answer since %s. Its copy was alive through probation, and %s was or may have been ended since: it cannot be brought back", m.Target, at(a.target.Silent), m.Source)
		a.may(api.TargetIsDead, m.Target, "nothing: it makes nobody run",
			fmt.Sprintf("the migration ends, and %s stays %s's: it is as lost as any service of a host that has died", m.Workload, m.Target))
	}
}

// undoing assesses a migration after ABORT or RECLAIM: both hosts must roll back.
func (a *assessment) undoing() {
	m := a.m
	if !m.Fenced(migration.Source) && a.source.Step != workerapi.StepUndone && !a.source.Absent && !a.speaks(a.source, "") {
		a.because("host %s does not answer since %s, and %s is its own: the service runs there, is held, or is lost with it", m.Source, at(a.source.Silent), m.Workload)
		a.may(api.SourceIsDead, m.Source, "nothing: it makes nobody run. See that the host will not be back soon", fmt.Sprintf(
			"the migration ends, and %s stays %s's: as lost as any service of a host that has died. Should %s come back after all, its copy goes on there", m.Workload, m.Source, m.Source))
	}
	if !m.Fenced(migration.Target) && a.target.Step != workerapi.StepUndone && !a.target.Absent && !a.speaks(a.target, "") {
		a.because("host %s does not answer since %s: what is left of the copy there was not yet removed", m.Target, at(a.target.Silent))
		first, then := "nothing: the copy there has never had leave to run, and never will", "the migration ends"
		if m.Phase == migration.Reclaimed {
			first = fmt.Sprintf("see that %s is off, or that nothing of %s runs there: its root is proved dead, children of it may be left", m.Target, m.Workload)
			if len(m.With) > 0 {
				first = fmt.Sprintf("see that %s is off, or that nothing of %s runs there: it goes back with its set, and may be alive", m.Target, m.Workload)
			}
			then = m.Source + " lets its copy go on"
		}
		a.may(api.TargetIsDead, m.Target, first, fmt.Sprintf("%s. Should %s come back, it removes what it has of the service then", then, m.Target))
	}
}

// Refusal returns why the situation does not allow a decision, or "".
func Refusal(s api.Situation, d api.Decision) string {
	if slices.ContainsFunc(s.Choices, func(c api.Choice) bool { return c.Decision == d }) {
		return ""
	}
	if len(s.Because) == 0 {
		return "it waits for nobody"
	}
	return s.Because[0]
}
