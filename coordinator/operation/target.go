package operation

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// Find returns what a person means by NAME or set/NAME. A bare name means a workload if there is one, and that is returned
// as a set of one without a name, whether or not it has others beside it.
func Find(ctx context.Context, c api.Calls, target string) (api.Set, error) {
	if target == "" {
		return api.Set{}, errs.New(errs.Invalid, "a name is empty").WithNext("check the arguments; a shell variable may be unset")
	}
	name, isSet := strings.CutPrefix(target, "set/")
	var unknown error = errs.New(errs.NotFound, "no set is called %q", name).WithNext("drover list")
	if !isSet {
		var w api.Workload
		unknown = workload.ValidName("service", name)
		if unknown == nil {
			w, unknown = c.Workload(ctx, name)
		}
		if kind := errs.KindOf(unknown); unknown == nil || kind != errs.NotFound && kind != errs.Invalid {
			return api.Set{Members: []api.Workload{w}}, unknown
		}
	}
	all, err := c.Workloads(ctx)
	set := api.SetNamed(all, name)
	if err == nil && len(set.Members) == 0 {
		err = unknown
	}
	return set, err
}

// FindMember returns the workload that stands for a target in a call that takes a set along. alone is the flag --alone.
func FindMember(ctx context.Context, c api.Calls, target string, alone bool) (api.Workload, error) {
	set, err := Find(ctx, c, target)
	switch {
	case err != nil:
		return api.Workload{}, err
	case alone && set.Name != "":
		return api.Workload{}, errs.New(errs.Invalid, "%s is a set, and --alone is for one of its members", set.Name).WithNext("drover show set/%s", set.Name)
	}
	return set.Deputy(), nil
}

// findToChange is Find for a verb that would otherwise change one workload alone. A set is often named after a member, and
// a command for that member must not reach the others once it is gone. So only a whole compose project needs no prefix.
func findToChange(ctx context.Context, c api.Calls, target string) (api.Set, error) {
	set, err := Find(ctx, c, target)
	if err == nil && target == set.Name && !set.IsProject() {
		err = onlyASet(target)
	}
	return set, err
}

func onlyASet(name string) error {
	return errs.New(errs.NotFound, "no service is called %q", name).WithNext("if you mean all members of that set, write set/%s", name)
}

// Others returns the other members of a workload's set.
func Others(ctx context.Context, c api.Calls, w api.Workload) ([]api.Workload, error) {
	if w.SetName() == "" {
		return nil, nil
	}
	all, err := c.Workloads(ctx)
	return slices.DeleteFunc(api.SetNamed(all, w.SetName()).Members, func(m api.Workload) bool { return m.Name == w.Name }), err
}

// subjectOf returns a set that Find has returned as the subject of an operation.
func subjectOf(set api.Set) api.Subject {
	if set.Name == "" {
		return api.Subject{Kind: api.KindWorkload, Name: set.Members[0].Name}
	}
	return api.Subject{Kind: api.KindSet, Name: set.Name}
}

// subjectWithSet returns the subject of an operation on a workload that takes its set along, unless alone is set.
func subjectWithSet(w api.Workload, alone bool) api.Subject {
	if alone || w.SetName() == "" {
		return api.Subject{Kind: api.KindWorkload, Name: w.Name}
	}
	return api.Subject{Kind: api.KindSet, Name: w.SetName()}
}

// several returns the subject of an operation on n workloads that have no common name.
func several(n int) api.Subject { return api.Subject{Name: services(n)} }

func services(n int) string {
	if n == 1 {
		return "1 service"
	}
	return fmt.Sprintf("%d services", n)
}

// actOn notes what a checked operation acts on, and how it has found the workloads.
func (j *job) actOn(subject api.Subject, members ...api.Workload) {
	j.state.On = subject
	for _, w := range members {
		before := record.Before{Name: w.Name, Created: w.Created, Epoch: w.Epoch}
		if w.HasTree() {
			before.Started = w.Status.Started
		}
		if w.Protection != nil {
			before.Protected = w.Protection.Since
		}
		j.work.Members = append(j.work.Members, before)
	}
}

// isForSet reports whether the operation's subject is a named set.
func (j *job) isForSet() bool { return j.summary().On.Kind == api.KindSet }

// changedSince reports whether this leader continues the operation, and finds that somebody has changed a member since the
// check. Steps that an earlier leader may have taken must not undo such a change.
func (j *job) changedSince(m record.Before, differs func(api.Workload) bool) bool {
	if !j.isContinued {
		return false
	}
	w, err := j.calls.Workload(j.lasting, m.Name)
	return err == nil && differs(w)
}

func errChanged(name, how string) error {
	return errs.New(errs.Conflict, "%s has been %s since this operation began under an earlier leader, and is left as it is", name, how).
		WithNext("drover show %s; repeat the command if you still mean it", name)
}
