package check

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Mebibyte is the unit in which findings state sizes.
const Mebibyte = 1 << 20

// NamesInDetail is how many names a finding lists before it abbreviates.
const NamesInDetail = 5

// ContainerCheck is the name under which findings about containers appear.
const ContainerCheck = "container"

// The kinds of decision that several checks offer. A path follows each.
const (
	Stays      = "stays:"      // it stays on the source
	Differs    = "differs:"    // the service gets the target's version
	Uncompared = "uncompared:" // the target's version may differ
)

// Findings collects one host's findings in order. In its methods, check is the short name under which a finding
// appears, such as "files", and fix tells the user what to do.
type Findings struct {
	Host string
	List []workerapi.Finding
}

// OK adds a GO finding, which only informs.
func (f *Findings) OK(check, format string, args ...any) {
	f.List = append(f.List, workerapi.Finding{Check: check, Host: f.Host, Verdict: workerapi.Go, Detail: fmt.Sprintf(format, args...)})
}

// Flag adds a GO-WITH-FLAG finding: the tree can move, because drover passes that flag to CRIU.
func (f *Findings) Flag(check, flag, format string, args ...any) {
	f.List = append(f.List, workerapi.Finding{Check: check, Host: f.Host, Verdict: workerapi.GoWithFlag, Flag: flag, Detail: fmt.Sprintf(format, args...)})
}

// Refuse adds a NO-GO finding, which prevents the move.
func (f *Findings) Refuse(check, fix, format string, args ...any) {
	f.List = append(f.List, workerapi.Finding{Check: check, Host: f.Host, Verdict: workerapi.NoGo, Mend: fix, Detail: fmt.Sprintf(format, args...)})
}

// Undecided adds a NO-GO that the operator can overrule by recording decision, which has the form KIND:THING.
func (f *Findings) Undecided(check, decision, fix, format string, args ...any) {
	f.Refuse(check, fix, format, args...)
	f.List[len(f.List)-1].Decision = decision
}

// maxUndecided is how many things of one list get a finding of their own at a time.
const maxUndecided = 20

// UndecidedEach calls Undecided for each thing, whose decision is kind followed by the thing. format receives the
// thing. Of a long list it names only the first that the operator has not accepted yet.
func (f *Findings) UndecidedEach(spec workload.Spec, check, kind string, things []string, fix, format string) {
	open := 0
	for _, thing := range things {
		decision := kind + thing
		if !slices.Contains(spec.Accepted, decision) {
			open++
		}
		if open > maxUndecided {
			return
		}
		f.Undecided(check, decision, fix, format, thing)
	}
}

// Warn adds a warning, which does not prevent the move. Drains run unattended, so it is only for what harms nobody.
func (f *Findings) Warn(check, fix, format string, args ...any) {
	f.List = append(f.List, workerapi.Finding{
		Check: check, Host: f.Host, Verdict: workerapi.Go, Grade: workerapi.Warning, Mend: fix, Detail: fmt.Sprintf(format, args...),
	})
}

// PrepareOr returns the advice for something that a target lacks: drover prepare, or what to do by hand. A tree with
// a root of its own needs nothing of the host's. Call Unprepared after the finding.
func (f *Findings) PrepareOr(inv workerapi.Inventory, byHand string) string {
	if inv.Spec.Traits().OwnRoot {
		return byHand
	}
	return fmt.Sprintf("run `drover prepare %s`, or %s", f.Host, byHand)
}

// Unprepared gives the latest finding the code that goes with the advice of PrepareOr.
func (f *Findings) Unprepared(inv workerapi.Inventory) {
	if !inv.Spec.Traits().OwnRoot {
		f.SetCode(errs.Unprepared)
	}
}

// SetCode gives the latest finding a code.
func (f *Findings) SetCode(code errs.Code) { f.List[len(f.List)-1].Code = code }

// OnlyLive marks the latest finding as one that does not apply to a cold move, which restarts the workload.
func (f *Findings) OnlyLive() { f.List[len(f.List)-1].Live = true }

// Resettable adds a NO-GO that a user can overrule with --reset-connections. otherwise is the advice for programs that
// do not reconnect.
func (f *Findings) Resettable(check string, inv workerapi.Inventory, otherwise, format string, args ...any) {
	spec := inv.Spec
	spec.Name = inv.Workload
	fix := fmt.Sprintf("if the programs connect again by themselves, %s, or give that flag to one move; otherwise %s", spec.UpdateWith("--reset-connections"), otherwise)
	f.Refuse(check, fix, format, args...)
	f.List[len(f.List)-1].Resettable = true
}

// RefuseEach adds a refusal for each distinct Owner.What in list. format receives that value and the processes that
// have it. The advice is the value's entry in fixes, or else otherwise.
func (f *Findings) RefuseEach(check string, list []Owner, fixes map[string]string, otherwise, format string) {
	for _, group := range ByWhat(list) {
		what := group[0].What
		f.Refuse(check, cmp.Or(fixes[what], otherwise), format, what, Who(group))
	}
}

// Owner names a process in a finding, together with the thing that the finding is about.
type Owner struct {
	Pid  int // for a process of the tree, usually its pid in its own pid namespace
	Comm string
	What string // the thing, such as a path; each list of owners says what it holds here
}

// String returns text like "12 (redis-server)".
func (o Owner) String() string { return fmt.Sprintf("%d (%s)", o.Pid, o.Comm) }

// Who names the first few of many processes: "process 12 (redis-server)", "processes 12 (sh), 13 (tee)".
func Who(list []Owner) string {
	var names []string
	for _, o := range list {
		if name := o.String(); !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	if len(names) == 1 {
		return "process " + names[0]
	}
	return "processes " + Some(names)
}

// Some joins the first few names with commas, and abbreviates the rest.
func Some(names []string) string {
	if len(names) > NamesInDetail {
		return strings.Join(names[:NamesInDetail], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

// ByWhat groups owners by their field What. The groups are sorted by it.
func ByWhat(list []Owner) (groups [][]Owner) {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b Owner) int { return strings.Compare(a.What, b.What) })
	for i, o := range list {
		if i == 0 || o.What != list[i-1].What {
			groups = append(groups, nil)
		}
		groups[len(groups)-1] = append(groups[len(groups)-1], o)
	}
	return groups
}
