package render

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"drover/coordinator/api"
)

// Situation is a waiting migration and the decisions that a person can make.
type Situation api.Situation

// WriteText implements View.
func (v Situation) WriteText(w io.Writer) {
	fmt.Fprintf(w, "%s: %s from %s to %s, %s\n", v.Migration, v.Workload, v.Source, v.Target, v.Phase)
	Fact(w, "owner", v.Owner)
	detail(w, "epoch", v.Epoch.String())
	Fact(w, "waiting", v.Waiting)
	fmt.Fprintln(w)
	var rows [][]string
	for _, a := range v.Answers {
		rows = append(rows, []string{a.Host, string(a.Role), exact(a.Heard), answerText(a)})
	}
	Table(w, "HOST AS HEARD SAID", rows)
	section(w, "known", v.Because)
	if len(v.Choices) == 0 {
		fmt.Fprintln(w, "\nnobody's decision is needed")
		return
	}
	for _, c := range v.Choices {
		fmt.Fprintf(w, "\nif %s:\n", DecisionText(c.Decision, c.Host))
		fmt.Fprintf(w, "  before    %s\n", c.First)
		fmt.Fprintf(w, "  then      %s\n", c.Then)
		if c.Decision != api.TargetIsAlive && v.IsSilent(c.Host) {
			fmt.Fprintf(w, "  decide    drover resolve %s --off %s --reason TEXT\n", v.Migration, c.Host)
			continue
		}
		fmt.Fprintf(w, "  decide    drover resolve %s --%s --vouch %s --reason TEXT\n", v.Migration, c.Decision, c.Host)
	}
}

// IsSilent reports whether a host has not answered, or has been removed from the cluster.
func (v Situation) IsSilent(host string) bool {
	return slices.ContainsFunc(v.Answers, func(a api.Answer) bool { return a.Host == host && (a.Removed || !a.Silent.IsZero()) })
}

// DecisionText formats a decision: "target beta is dead".
func DecisionText(d api.Decision, host string) string {
	who, is, _ := strings.Cut(string(d), "-is-")
	return fmt.Sprintf("%s %s is %s", who, host, is)
}
