package programs

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/testenv/internal/fixture"
	workerapi "drover/worker/api"
)

func outputOf(name string, o workerapi.LogOptions) fixture.Query[string] {
	return func(c *client.Client, ctx context.Context) (string, error) {
		var out strings.Builder
		err := c.Logs(ctx, name, o, &out)
		return out.String(), err
	}
}

// output returns all that a workload has printed.
func output(t testing.TB, s *fixture.Cluster, name string) string {
	t.Helper()
	return fixture.Read(t, s, outputOf(name, workerapi.LogOptions{}))
}

// stream returns what a workload has printed to "stdout" or "stderr".
func stream(t testing.TB, s *fixture.Cluster, name, which string) string {
	t.Helper()
	return fixture.Read(t, s, outputOf(name, workerapi.LogOptions{Stream: which}))
}

// tail returns the last lines of a workload's output.
func tail(t testing.TB, s *fixture.Cluster, name string, lines int) string {
	t.Helper()
	return fixture.Read(t, s, outputOf(name, workerapi.LogOptions{Tail: lines}))
}

// awaitOutput waits until a workload has printed text.
func awaitOutput(t testing.TB, s *fixture.Cluster, name, text string) {
	t.Helper()
	fixture.Await(t, s, fmt.Sprintf("%s prints %q", name, text), outputOf(name, workerapi.LogOptions{}),
		func(out string) bool { return strings.Contains(out, text) })
}

// awaitReport returns the doctor's report on a move, once it satisfies holds.
func awaitReport(t testing.TB, s *fixture.Cluster, name, to, what string, holds func(api.DoctorReport) bool) api.DoctorReport {
	t.Helper()
	return fixture.Await(t, s, what, func(c *client.Client, ctx context.Context) (api.DoctorReport, error) {
		return c.Doctor(ctx, name, to)
	}, holds)
}

// awaitGo waits until the doctor lets a workload move to a host.
func awaitGo(t testing.TB, s *fixture.Cluster, name, to string) {
	t.Helper()
	awaitReport(t, s, name, to, name+" may move to "+to, func(r api.DoctorReport) bool { return r.Verdict != workerapi.NoGo })
}

// doctorAccepts runs `drover doctor`, which must succeed, and returns its report.
func doctorAccepts(t testing.TB, s *fixture.Cluster, name, to string, flags ...string) api.DoctorReport {
	t.Helper()
	return fixture.Decode[api.DoctorReport](t, s, append([]string{"doctor", name, "--to", to}, flags...)...)
}

// doctorRefuses runs `drover doctor`, which must say NO-GO, and returns its report.
func doctorRefuses(t testing.TB, s *fixture.Cluster, name, to string) (r api.DoctorReport) {
	t.Helper()
	a := s.Ask(t, "doctor", name, "--to", to, "--json")
	if err := json.NewDecoder(strings.NewReader(a.Out)).Decode(&r); err != nil || !a.Is(errs.Refused) || r.Verdict != workerapi.NoGo {
		t.Fatalf("the doctor does not refuse the move of %s to %s: %s", name, to, a)
	}
	return r
}

// findings returns the findings of a kind whose text or advice has all the names. A kind is a verdict as it is shown, a
// check and a host: "NO-GO memory beta". Its first words stand for all kinds that begin with them.
func findings(r api.DoctorReport, kind string, names ...string) []workerapi.Finding {
	return slices.DeleteFunc(slices.Clone(r.Findings), func(f workerapi.Finding) bool {
		return !strings.HasPrefix(f.Shown()+" "+f.Check+" "+f.Host+" ", kind+" ") || !hasAll(f.Detail+"\n"+f.Mend, names...)
	})
}

// finds fails the test unless the report has such a finding.
func finds(t testing.TB, r api.DoctorReport, kind string, names ...string) {
	t.Helper()
	if len(findings(r, kind, names...)) == 0 {
		t.Errorf("the doctor has no finding %q that names %q: %+v", kind, names, r.Findings)
	}
}

// fails runs a command that must fail, and name all the names. Unlike a refusal, it may have reported progress or
// warnings before.
func fails(t testing.TB, s *fixture.Cluster, names []string, args ...string) fixture.Answer {
	t.Helper()
	a := s.Ask(t, args...)
	if a.Code == 0 || !hasAll(a.Complaint, names...) {
		t.Fatalf("drover %s: want an error that names %q: %s", strings.Join(args, " "), names, a)
	}
	return a
}

// failsAs is like fails, for an error of a kind.
func failsAs(t testing.TB, s *fixture.Cluster, kind errs.Kind, names []string, args ...string) fixture.Answer {
	t.Helper()
	a := fails(t, s, names, args...)
	if !a.Is(kind) {
		t.Errorf("drover %s: want an error of the kind %s: %s", strings.Join(args, " "), kind, a)
	}
	return a
}

func hasAll(text string, parts ...string) bool {
	return !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(text, part) })
}
