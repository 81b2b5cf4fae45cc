package year

import (
	"context"
	"os"
	"slices"
	"strings"

	drover "drover/client"
	"drover/coordinator/api"
	"drover/testenv/year/script"
)

// loseInOperation types a command, and kills its client, the leader or both while the leader runs its operation. args has
// what is killed, the verb and its arguments.
func (w *world) loseInOperation(args []string) {
	victims, verb, name := args[0], args[1], args[2]
	if undo, is := map[string]string{"adopt": "release", "start": "stop", "recover": "stop"}[verb]; is {
		w.do(undo, name) // so that there is something to do
	}
	w.victims.Store(verb, victims)
	defer w.victims.Delete(verb)
	if verb == "adopt" {
		w.declareAgain([]string{name})
	} else {
		w.doAndObey(attention, args[1:]...)
	}
}

// ambush returns what strikes a command once it has started, if loseInOperation has asked for that. strike returns when ctx
// is done at the latest, with the ID of the operation if it has killed the client.
func (w *world) ambush(verb string) (strike func(ctx context.Context, client *os.Process) (orphan string)) {
	victims, is := w.victims.LoadAndDelete(verb)
	var before []api.Operation
	var status api.ClusterStatus
	if !is || !read(w, &before, (*drover.Client).Operations) || !read(w, &status, (*drover.Client).Cluster) || !slices.Contains(script.Coordinators, status.Leader) {
		return func(context.Context, *os.Process) string { return "" }
	}
	isNew := func(o api.Operation) bool {
		return o.Verb == api.Verb(verb) && !o.HasEnded() && !slices.ContainsFunc(before, func(old api.Operation) bool { return old.ID == o.ID })
	}
	return func(ctx context.Context, client *os.Process) (orphan string) {
		var now []api.Operation
		for !slices.ContainsFunc(now, isNew) {
			if ctx.Err() != nil || !read(w, &now, (*drover.Client).Operations) {
				return ""
			}
		}
		id := now[slices.IndexFunc(now, isNew)].ID
		w.trace.note("* killing %s in operation %s", victims, id)
		w.trace.count("operations that have lost their client or leader: "+verb, 1)
		if strings.Contains(victims.(string), "client") && client.Kill() == nil {
			orphan = id
		}
		if strings.Contains(victims.(string), "leader") {
			w.killDaemon([]string{status.Leader})
		}
		return orphan
	}
}

// endOperations waits for the operations.
func (s *settling) endOperations() *obstacle {
	var all []api.Operation
	if !read(s.world, &all, (*drover.Client).Operations) {
		return hindered(5, "the cluster does not list its operations")
	}
	for _, o := range all {
		if !o.HasEnded() {
			return hindered(5, "operation %s, which does %s %s, has not ended", o.ID, o.Verb, o.On.Name)
		}
	}
	return nil
}
