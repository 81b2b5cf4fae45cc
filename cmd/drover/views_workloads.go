package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/labels"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

type (
	workloadsView  []api.Workload
	workloadView   api.Workload
	checkpointView workerapi.CheckpointReport
)

func (v workloadsView) text(w io.Writer) {
	if len(v) == 0 {
		none(w, "workloads", "to start one: drover run NAME -- COMMAND")
		return
	}
	var rows [][]string
	for _, l := range v {
		s := l.Status
		rows = append(rows, []string{l.Name, l.Owner, stateOf(l), orDash(l.Spec.Address), fmt.Sprint(s.Processes), fmt.Sprint(s.Threads), bytesOf(s.RSS), orDash(since(s.Started)), newestAge(l)})
	}
	labelledTable(w, "NAME HOST STATE ADDRESS PROCESSES THREADS MEMORY STARTED POINT", rows,
		func(i int) labels.Set { return v[i].Labels })
}

// stateOf formats a workload's state, with the exit code or signal if it has exited.
func stateOf(l api.Workload) string {
	s := l.Status
	switch {
	case s.State == workload.Exited && s.Signal != 0:
		return fmt.Sprintf("exited (signal %d)", s.Signal)
	case s.State == workload.Exited && s.ExitCode != nil:
		return fmt.Sprintf("exited (%d)", *s.ExitCode)
	case s.State == "":
		return "unknown"
	}
	return string(s.State)
}

func (v workloadView) text(w io.Writer) {
	l, s, spec := api.Workload(v), v.Status, v.Spec
	fact(w, "workload", l.Name)
	fact(w, "host", l.Owner)
	fact(w, "state", stateOf(l))
	because(w, l.Reasons)
	if s.State == workload.Lost && spec.Kind != "" && l.Newest == nil {
		fact(w, "start anew", startLine(spec, l.Owner))
	}
	if spec.Init && s.ExitCode != nil && *s.ExitCode == 0 && s.Exited.Sub(s.Started) < 2*time.Second {
		fact(w, "note", "its command ended at once, and the tree with it: a daemon must be told to stay in the foreground")
	}
	for _, left := range l.Copies {
		if left.State == workload.Silent {
			fact(w, "copy", fmt.Sprintf("on %s, of epoch %d; its state is unknown: the host is silent", left.Host, left.Epoch))
			continue
		}
		fact(w, "copy", fmt.Sprintf("on %s, %s since epoch %d", left.Host, left.State, left.Epoch))
	}
	fact(w, "labels", l.Labels.String())
	protectionFacts(w, l)
	fact(w, "group", l.Group)
	fact(w, "drained from", strings.Join(l.Drained, ", "))
	fact(w, "migration", string(l.Migration))
	fact(w, "epoch", l.Epoch.String())
	fact(w, "adopted", spec.Find.Text())
	fact(w, "command", quoted(spec.Command))
	fact(w, "address", spec.Address)
	fact(w, "gateway", spec.Gateway)
	fact(w, "rootfs", spec.Rootfs)
	fact(w, "own root", l.Status.Root)
	if own := spec.OwnDirs(); len(own) > 0 {
		fact(w, "own", strings.Join(own, ", "))
	}
	fact(w, "limits", (*limitsFlag)(&spec.Limits).String())
	fact(w, "user", spec.User)
	fact(w, "user name", spec.UserName)
	fact(w, "directory", spec.Dir)
	for _, vol := range spec.Volumes {
		how := "carried"
		if vol.Shared {
			how = "shared"
		} else if vol.Found {
			how = "found and carried"
		}
		fact(w, "volume", fmt.Sprintf("%s at %s, %s", vol.Host, vol.Inside, how))
	}
	if s.Pid != 0 {
		fact(w, "pid", fmt.Sprint(s.Pid))
		fact(w, "tree", fmt.Sprintf("%s, %s, %s", plural(s.Processes, "process"), plural(s.Threads, "thread"), bytesOf(s.RSS)))
	}
	if len(l.Reasons) == 0 { // an older coordinator gives none
		fact(w, "trouble", s.Trouble)
	}
	fact(w, "cgroup", s.Cgroup)
	fact(w, "started", clock(s.Started))
	fact(w, "exited", clock(s.Exited))
	fact(w, "created", clock(l.Created))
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

func (v checkpointView) text(w io.Writer) {
	fact(w, "directory", v.Dir)
	fact(w, "size", bytesOf(v.Bytes))
	fact(w, "left", string(v.Final))
	fact(w, "digest", v.Digest)
}

// removedView says that a workload, or a copy of it, was removed, and what stays.
type removedView struct {
	doneView
	api.Removal
	workload string
}

func (v removedView) text(w io.Writer) {
	v.doneView.text(w)
	for _, d := range v.Files {
		fmt.Fprintf(w, "its files stay on %s in %s\n", d.Host, d.Path)
	}
	for _, host := range v.Rearmed {
		fmt.Fprintf(w, "its unit can start again on %s, also at boot; if it is to run elsewhere, disable it there\n", host)
	}
	for _, host := range v.Unheard {
		fmt.Fprintf(w, "%s could not be asked, and keeps what it has of it; later: drover rm %s --host %s\n", host, v.workload, host)
	}
}
