package render

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/protocol"
)

type (
	// Cluster is the state of the coordinators.
	Cluster api.ClusterStatus
	// Token is a new join token.
	Token api.Token
	// Operators is the list of operators.
	Operators []api.Operator
)

// WriteText implements View.
func (v Cluster) WriteText(w io.Writer) {
	leader := v.Leader
	if leader == "" {
		leader = "nobody"
	}
	fmt.Fprintf(w, "cluster %s: %s leads, term %d, index %d\n\n", v.Name, leader, v.Term, v.Index)
	var rows [][]string
	for _, c := range v.Coordinators {
		rows = append(rows, []string{c.Name, c.Address, OrDash(until(c.CertificateUntil)), CoordinatorState(c) + v.olderRelease(c) + certificateWarning(c.CertificateUntil)})
	}
	Table(w, "COORDINATOR ADDRESS CERTIFICATE STATE", rows)
	v.preparation(w)
	v.older(w)
	v.keys(w)
	v.waiting(w)
	v.fleet(w)
}

// olderRelease names the release of a coordinator that reads an older format than another one does.
func (v Cluster) olderRelease(c api.CoordinatorState) string {
	format := max(c.Reads, 1)
	number, known := protocol.ReleaseSpeaking(format)
	behind := slices.ContainsFunc(v.Coordinators, func(other api.CoordinatorState) bool { return other.Reads > format })
	if !c.Healthy || !behind || !known {
		return ""
	}
	return ", runs " + number
}

// fleet says which hosts are silent, which workloads are lost or unknown, and which backups have failed.
func (v Cluster) fleet(w io.Writer) {
	for _, why := range v.Reasons {
		if slices.Contains([]string{reason.HostSilent, reason.WorkloadLost, reason.TreesUnknown, reason.RecordBehind, reason.BackupFailed}, why.Code) {
			fmt.Fprintln(w)
			Because(w, []reason.Reason{why})
		}
	}
}

// older reports members whose release cannot read what the others could write.
func (v Cluster) older(w io.Writer) {
	if why := reason.Find(v.Reasons, reason.OlderRelease); why.Code != "" {
		fmt.Fprintf(w, "\n%s\n", why.Text)
	}
}

// waiting lists the migrations that nobody drives.
func (v Cluster) waiting(w io.Writer) {
	if len(v.UnderWay) == 0 {
		return
	}
	var rows [][]string
	for _, m := range v.UnderWay {
		rows = append(rows, []string{string(m.Migration), m.Workload, m.Source, m.Target, string(m.Phase), Clock(m.Since), waitsAs(m.Phase)})
	}
	fmt.Fprintln(w)
	Table(w, "WAITING SERVICE FROM TO PHASE SINCE AND", rows)
}

// waitsAs describes the state of a migration that no coordinator drives.
func waitsAs(p migration.Phase) string {
	switch p {
	case migration.Admitted, migration.Copying:
		return "it runs on the source, copying goes on"
	case migration.Frozen, migration.Staged, migration.Held:
		return "it is held until there is a verdict"
	case migration.Committed:
		return "COMMIT is recorded: held until its target has heard of it"
	case migration.Released:
		return "it runs on the target, the source's copy is held"
	}
	return "it runs on the source, or is held until that has heard of the verdict"
}

// keys shows the progress of a change of the cluster's key, if there is one.
func (v Cluster) keys(w io.Writer) {
	if len(v.Keys) < 2 {
		return
	}
	switched := v.Keys[1].Signs
	fmt.Fprint(w, "\nthe cluster's key is being changed; both are trusted:\n")
	for i, k := range v.Keys {
		name := [...]string{"old", "new"}[i]
		if k.Signs {
			name += ", signs"
		}
		Fact(w, name, k.Key)
	}
	waiting, next := v.Keys[1].Waiting, "put the new line into every client.yaml, then drover cluster rotate-keys --switch"
	if switched {
		waiting, next = v.Keys[0].Waiting, "drover cluster rotate-keys --retire"
	}
	if len(waiting) > 0 {
		next = "wait for " + strings.Join(waiting, ", ") + "; then " + next
	}
	Fact(w, "next", next)
}

// CoordinatorState formats a coordinator's state.
func CoordinatorState(c api.CoordinatorState) string {
	state := "silent"
	if c.Healthy {
		state = "up"
	}
	if c.Leader {
		state += ", leads"
	}
	if c.Joining {
		state += ", no vote yet"
	}
	if c.Witness {
		state += ", witness"
	}
	return state
}

// soon is the remaining lifetime below which a certificate gets a warning. A member renews its certificates when a
// third of their life is left, so by then a renewal has failed.
const soon = pki.MemberLife / 4

// certificateWarning returns a warning if a member's certificates expire soon, and otherwise "".
func certificateWarning(end time.Time) string {
	switch left := time.Until(end); {
	case end.IsZero() || left > soon:
		return ""
	case left <= 0:
		return ", its certificates have expired"
	default:
		return fmt.Sprintf(", its certificates expire in %s", Span(left.Truncate(time.Minute)))
	}
}

// WriteText implements View.
func (v Token) WriteText(w io.Writer) {
	fmt.Fprintln(w, v.Token)
	fmt.Fprintf(w, "\nlets one %s join until %s:\n  drover join --role %s --token - --name NAME   # and the token on standard input\n", v.Role, Clock(v.Expires), v.Role)
	if left := time.Until(v.Expires); left > 0 {
		fmt.Fprintf(w, "it is a secret, good once and for %s\n", Span(left.Round(time.Second)))
	}
}

// WriteText implements View.
func (v Operators) WriteText(w io.Writer) {
	var rows [][]string
	for _, o := range v {
		if o.Logs {
			o.Role += "+logs"
		}
		rows = append(rows, []string{o.Name, o.Role, o.Key})
	}
	Table(w, "NAME ROLE KEY", rows)
}

// Coordinator is one coordinator.
type Coordinator api.CoordinatorState

// WriteText implements View.
func (v Coordinator) WriteText(w io.Writer) {
	Fact(w, "coordinator", v.Name)
	Fact(w, "address", v.Address)
	Fact(w, "state", CoordinatorState(api.CoordinatorState(v)))
}

// Operator is one person who may use the cluster.
type Operator api.Operator

// WriteText implements View.
func (v Operator) WriteText(w io.Writer) { Operators{api.Operator(v)}.WriteText(w) }
