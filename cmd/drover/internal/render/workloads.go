package render

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

type (
	// Workloads is a list of workloads.
	Workloads []api.Workload
	// Workload is one workload in full.
	Workload api.Workload
	// Checkpoint is a checkpoint that was written.
	Checkpoint workerapi.CheckpointReport
)

// WriteText implements View.
func (v Workloads) WriteText(w io.Writer) {
	if len(v) == 0 {
		None(w, "services", "drover discover finds those that run; to start one: drover run NAME -- COMMAND")
		return
	}
	v = v.bySet()
	head, restarted := "NAME HOST STATE ADDRESS PROCESSES THREADS MEMORY STARTED POINT", slices.ContainsFunc(v, func(l api.Workload) bool { return l.Restarts > 0 })
	if restarted {
		head += " RESTARTS"
	}
	var rows [][]string
	for _, l := range v {
		s := l.Status
		row := []string{l.Name, l.Owner, StateOf(l), OrDash(l.Spec.Address), fmt.Sprint(s.Processes), fmt.Sprint(s.Threads), BytesOf(s.RSS), OrDash(Since(s.Started)), newestAge(l)}
		if restarted {
			row = append(row, fmt.Sprint(l.Restarts))
		}
		rows = append(rows, row)
	}
	labelledTable(w, staleColumn(head, rows, v), rows, func(i int) labels.Set { return v[i].Labels })
}

// StateOf formats a workload's state, with the cause if it has exited.
func StateOf(l api.Workload) string {
	switch s := l.Status; {
	case s.State == "":
		return "unknown"
	case s.State == workload.Exited && s.End == nil:
		return ExitOf(s)
	}
	return l.Status.State.Text(l.Status.End)
}

// ExitOf formats how a tree has exited, whether or not another follows. The record of an early release has no cause.
func ExitOf(s workload.Status) string {
	switch {
	case s.End != nil:
		return fmt.Sprintf("exited (%s)", s.End.Brief())
	case s.Signal != 0:
		return fmt.Sprintf("exited (signal %d)", s.Signal)
	case s.ExitCode != nil:
		return fmt.Sprintf("exited (%d)", *s.ExitCode)
	}
	return "exited"
}

// restartFacts writes a workload's policy, its restarts, and the end of the tree before the present or coming one.
func restartFacts(w io.Writer, l api.Workload) {
	Fact(w, "restart", string(l.Spec.Restart))
	Fact(w, "fallback", string(l.Spec.Fallback))
	if l.Restarts > 0 {
		Fact(w, "restarts", fmt.Sprint(l.Restarts))
	}
	last := l.Status.Last
	if l.Status.End.Restarts() {
		last = l.Status.End
	}
	if last != nil {
		Fact(w, "last end", fmt.Sprintf("%s, at %s", last.Brief(), Clock(last.At)))
	}
}

// WriteText implements View.
func (v Workload) WriteText(w io.Writer) {
	l, s, spec := api.Workload(v), v.Status, v.Spec
	Fact(w, "service", l.Name)
	Fact(w, "host", l.Owner)
	Fact(w, "state", StateOf(l))
	Because(w, l.Reasons)
	restartFacts(w, l)
	Fact(w, "jobs", strings.Join(s.Jobs, ", "))
	for _, port := range s.Closed {
		Fact(w, "firewall", "drover keeps "+port.String())
	}
	Fact(w, "accepted", strings.Join(spec.Accepted, ", "))
	if s.State == workload.Lost && spec.Kind != "" && l.Newest == nil && !spec.Traits().Transient {
		Fact(w, "start anew", StartLine(spec, l.Owner))
	}
	if spec.Init && s.ExitCode != nil && *s.ExitCode == 0 && (s.End == nil || s.End.Cause == workload.Finished) && s.Exited.Sub(s.Started) < 2*time.Second {
		Fact(w, "note", "its command ended at once, and the service with it: a daemon must be told to stay in the foreground")
	}
	for _, left := range l.Copies {
		if left.State == workload.Lost {
			Fact(w, "copy", fmt.Sprintf("on %s, lost when that host went down; it does not start again", left.Host))
			continue
		}
		if left.State == workload.Silent {
			Fact(w, "copy", fmt.Sprintf("on %s; its state is unknown, because the host does not answer", left.Host))
			continue
		}
		state := string(left.State)
		if left.State == workload.Fenced {
			state = "stopped and cut off from the network"
		}
		Fact(w, "copy", fmt.Sprintf("on %s, %s", left.Host, state))
	}
	if set := l.SetName(); set != "" {
		Fact(w, "set", set+"; drover show set/"+set)
	}
	Fact(w, "labels", l.Labels.String())
	protectionFacts(w, l)
	Fact(w, "group", l.Group)
	Fact(w, "drained from", strings.Join(l.Drained, ", "))
	Fact(w, "move", string(l.Migration))
	detail(w, "epoch", l.Epoch.String())
	Fact(w, "adopted", spec.Find.Text())
	Fact(w, "command", quoted(spec.Command))
	Fact(w, "address", spec.Address)
	Fact(w, "network", spec.Network)
	if len(spec.Publish) > 0 {
		Fact(w, "published", strings.Join(spec.Published(), ", ")+", on every host that is not cordoned")
	}
	Fact(w, "gateway", spec.Gateway)
	Fact(w, "rootfs", spec.Rootfs)
	Fact(w, "own root", l.Status.Root)
	if own := spec.OwnDirs(); len(own) > 0 {
		Fact(w, "private", strings.Join(own, ", "))
	}
	Fact(w, "limits", LimitsText(spec.Limits))
	Fact(w, "user", spec.User)
	Fact(w, "user name", spec.UserName)
	Fact(w, "directory", spec.Dir)
	for _, vol := range spec.Volumes {
		how := "carried"
		if vol.Shared {
			how = "shared"
		} else if vol.Found {
			how = "found and carried"
		}
		if vol.ReadOnly {
			how += ", read-only"
		}
		Fact(w, "volume", fmt.Sprintf("%s at %s, %s", vol.Host, vol.Inside, how))
	}
	if s.Pid != 0 {
		Fact(w, "pid", fmt.Sprint(s.Pid))
		Fact(w, "uses", fmt.Sprintf("%s, %s, %s, %d%% CPU", Plural(s.Processes, "process"), Plural(s.Threads, "thread"), BytesOf(s.RSS), s.CPU))
	}
	detail(w, "cgroup", s.Cgroup)
	Fact(w, "started", Clock(s.Started))
	Fact(w, "exited", Clock(s.Exited))
	Fact(w, "created", Clock(l.Created))
}

// quoted formats a command with shell quoting.
func quoted(argv []string) string {
	words := make([]string, len(argv))
	for i, word := range argv {
		if word == "" || strings.ContainsAny(word, " \t\n'\"\\$`!*?[](){}<>|&;#~") {
			word = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
		words[i] = word
	}
	return strings.Join(words, " ")
}

// WriteText implements View.
func (v Checkpoint) WriteText(w io.Writer) {
	Fact(w, "directory", v.Dir)
	Fact(w, "size", BytesOf(v.Bytes))
	Fact(w, "left", string(v.Final))
	Fact(w, "digest", v.Digest)
}

// Removed says that a workload, or a copy of it, was removed, and what stays.
type Removed struct {
	Confirmation
	api.Removal
	Workload string `json:"-"`
}

// WriteText implements View.
func (v Removed) WriteText(w io.Writer) {
	v.Confirmation.WriteText(w)
	for _, d := range v.Files {
		since := ""
		if d.Outlived {
			since = "; they may have writes that it has lost"
		} else if d.Older {
			since = ", as they were before it ran elsewhere"
		}
		fmt.Fprintf(w, "its files stay on %s in %s%s\n", d.Host, d.Path, since)
	}
	if i := slices.IndexFunc(v.Files, func(d api.Directory) bool { return d.Outlived || d.Older }); i >= 0 {
		fmt.Fprintf(w, "outdated files are renamed to ….drover-moved; drover show host/%s lists them\n", v.Files[i].Host)
	}
	for _, host := range v.Roots {
		fmt.Fprintf(w, "its root stays on %s; drover show host/%[1]s says where\n", host)
	}
	for _, host := range v.Points {
		fmt.Fprintf(w, "its restore points on %s are deleted\n", host)
	}
	if v.Address != "" {
		fmt.Fprintf(w, "its host has the address %s until the next boot; add it to that host's network configuration\n", v.Address)
	}
	for _, address := range v.Inherited {
		fmt.Fprintln(w, inherited(address, false))
	}
	if v.Unit != "" {
		fmt.Fprintf(w, "the hosts that it has left cannot start %s; to change that: drover rearm %s --host HOST\n", v.Unit, workload.ShellWord(v.Unit))
	}
	for _, host := range v.Unheard {
		fmt.Fprintf(w, "%s could not be asked, and keeps what it has of it; later: drover rm %s --host %s\n", host, v.Workload, host)
	}
}

// inherited says what becomes of a host's former address whose service is gone. isBrief leaves out how it is kept.
func inherited(i api.Inherited, isBrief bool) string {
	switch {
	case i.Problem != "":
		return fmt.Sprintf("%s does not keep the address %s: %s; add it to a host's network configuration", i.Host, i.Address, i.Problem)
	case isBrief:
		return fmt.Sprintf("%s keeps the address %s", i.Host, i.Address)
	case i.Unit != "":
		return fmt.Sprintf("%s keeps the address %s, which %s adds at each boot", i.Host, i.Address, i.Unit)
	}
	return fmt.Sprintf("%s is the own address of %s again", i.Address, i.Host)
}
