package agent

import (
	"context"
	"reflect"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/internal/agent"
)

func TestEverySettingReachesTheDaemon(t *testing.T) {
	for field := range reflect.TypeFor[agent.Config]().Fields() {
		if field.Name == "Parts" || field.Name == "Version" {
			continue
		}
		var c Config
		setNonZero(reflect.ValueOf(&c).Elem().FieldByName(field.Name))
		if reflect.ValueOf(c.live()).FieldByName(field.Name).IsZero() {
			t.Errorf("%s is dropped", field.Name)
		}
	}
	if live := (Parts{}).live(); !reflect.ValueOf(live).IsZero() {
		t.Errorf("parts that were left out became %+v", live)
	}
}

func setNonZero(v reflect.Value) {
	switch v.Kind() {
	case reflect.Invalid: // the public Config lacks the field
	case reflect.Bool:
		v.SetBool(true)
	case reflect.Func:
		v.Set(reflect.MakeFunc(v.Type(), nil))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
	case reflect.Struct:
		setNonZero(v.Field(0))
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}

func TestTheDaemonReportsTheVersionThatMainSets(t *testing.T) {
	defer func(was string) { Version = was }(Version)
	live := Config{}.live()
	if Version = "1.2.3"; live.Version() != Version {
		t.Errorf("it reports %q", live.Version())
	}
}

type anyWorkloads = Workloads

// ownWorkloads is a program's implementation. Its errors name the method that was called.
type ownWorkloads struct{ anyWorkloads }

func (ownWorkloads) Remove(context.Context, string, bool) error {
	return errs.New(errs.Conflict, "Remove")
}
func (ownWorkloads) Cede(context.Context, string) error { return errs.New(errs.Conflict, "Cede") }
func (ownWorkloads) Vacate(context.Context, migration.ID) error {
	return errs.New(errs.Conflict, "Vacate")
}
func (ownWorkloads) Outlived(context.Context, string, migration.Epoch) error {
	return errs.New(errs.Conflict, "Outlived")
}

func TestAProgramsOwnWorkloadsGetTheReleasedCallsOnly(t *testing.T) {
	ctx, live := t.Context(), Parts{Workloads: ownWorkloads{}}.live()
	for want, err := range map[string]error{
		"Remove":   live.Workloads.Remove(ctx, "web", false),
		"Cede":     live.Workloads.Relinquish(ctx, "web"),
		"Vacate":   live.Workloads.Vacate(ctx, "m-1"),
		"Outlived": live.Workloads.Superseded(ctx, "web", 2),
	} {
		if err == nil || err.Error() != want {
			t.Errorf("%s: got %v", want, err)
		}
	}
	untouchable := struct{ workerapi.Calls }{} // any call panics
	if err := live.WrapAPI(untouchable).Release(ctx, "web", 1); errs.KindOf(err) != errs.Unavailable {
		t.Errorf("a later call: got %v", err)
	}
}
