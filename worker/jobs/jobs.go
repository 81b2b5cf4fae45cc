// Package jobs finds the timers, cron entries, and socket and path units that belong to a workload, and switches them on
// and off.
//
// A job is switched by a gate: a condition in a drop-in or in its cron line, which holds while a file in /run exists. So
// a gate is closed after a boot, and needs no drover to stay so. Start with Survey, and then Gate.
package jobs

import (
	"crypto/sha256"
	"fmt"
	"path"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/worker/driver/container/compose"
)

// Job is one unit or cron entry. It is sent between hosts and stored in checkpoints, as JSON.
type Job struct {
	Unit string `json:"unit,omitempty"`
	// Starts is the service that Unit starts. StartsWorkload says that this is the workload's own, which is disarmed where
	// it must not run, so that Unit needs no gate.
	Starts         string `json:"starts,omitempty"`
	StartsWorkload bool   `json:"starts_workload,omitempty"`
	Enabled        bool   `json:"enabled,omitempty"`
	// Last is the time up to which a calendar timer has done its work.
	Last time.Time `json:"last,omitzero"`

	// Project is the compose project that the job works for. If Unit is the service that starts it, Active says that the
	// service is active while the project runs, and Foreground that it has a process then. A socket unit is Active if it
	// listens, or waits to.
	Project    string `json:"project,omitempty"`
	Active     bool   `json:"active,omitempty"`
	Foreground bool   `json:"foreground,omitempty"`

	// File is a crontab, or a script in a directory such as /etc/cron.daily. Script is the text of the latter.
	File      string   `json:"file,omitempty"`
	Script    string   `json:"script,omitempty"`
	ScriptSum string   `json:"script_sum,omitempty"` // only in an Outline
	Schedule  string   `json:"schedule,omitempty"`
	Command   string   `json:"command,omitempty"`
	Variables []string `json:"variables,omitempty"` // the assignments above it in File
	// Public says that every user can read File. Otherwise only root may read the job on its next host.
	Public bool `json:"public,omitempty"`

	User string `json:"user,omitempty"`
	// Off says that the job has yet to be switched on, and Unwritten that it has come from another host and never was.
	Off       bool `json:"off,omitempty"`
	Unwritten bool `json:"unwritten,omitempty"`
	// Paused is when a move switched the job off. What has been due since then runs once when it is switched on.
	Paused time.Time `json:"paused,omitzero"`
}

// Name returns the unit, or the file and the program of a cron entry. It shows no arguments, which may be secrets.
func (j Job) Name() string {
	if j.Unit != "" || j.Script != "" {
		return j.Unit + j.File
	}
	return j.File + "#" + path.Base(j.program())
}

// program returns the first word of a cron entry's command that is no assignment and no change of directory.
func (j Job) program() string {
	words := strings.Fields(j.Command)
	for i := 0; i < len(words); i++ {
		if word := strings.Trim(words[i], `;"'(`); word == "cd" {
			i++
		} else if word != "" && !strings.ContainsAny(word, "=&") {
			return word
		}
	}
	return j.Command
}

// Outline returns what Name and the checks of a target need of the job.
func (j Job) Outline() Job {
	o := Job{Unit: j.Unit, StartsWorkload: j.StartsWorkload, Project: j.Project, File: j.File, User: j.User, Command: j.program()}
	if j.Script != "" {
		o.Script, o.ScriptSum = j.Script[:min(len(j.Script), 2)], sumOf(j.Script)
	}
	return o
}

func sumOf(script string) string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(script))) }

// Sum is equal for jobs of two hosts that are the same.
func (j Job) Sum() string {
	return sumOf(strings.Join([]string{j.Unit, j.File, j.Schedule, j.User, j.Command, j.Script}, "\x00"))
}

// Is reports whether j and o are the same job, whatever their states.
func (j Job) Is(o Job) bool {
	return j.Unit == o.Unit && j.File == o.File && j.Command == o.Command && (j.Unit != "" || j.Script != "" || j.Schedule == o.Schedule && j.User == o.User)
}

// IsNamed reports whether a user means j by a unit's name, a file, or FILE#TEXT.
func (j Job) IsNamed(name string) bool {
	file, text, _ := strings.Cut(name, "#")
	return j.Unit == name || j.File == file && strings.Contains(j.Command, text)
}

// Fit returns the length of the longest of the names that means j, or 0.
func (j Job) Fit(names []string) (longest int) {
	for _, name := range names {
		if j.IsNamed(name) {
			longest = max(longest, len(name))
		}
	}
	return longest
}

// Names returns the names of jobs.
func Names(all []Job) (names []string) {
	for _, j := range all {
		names = append(names, j.Name())
	}
	return names
}

// Validate refuses a job that no Survey could have found.
func (j Job) Validate() error {
	text := j.Schedule + j.User + j.Command + strings.Join(j.Variables, "")
	isUnit := j.File == "" && !strings.Contains(j.Unit, "/") && (isTrigger(j.Unit) || j.RunsProject() && compose.IsName(j.Project))
	isEntry := j.Unit == "" && (j.Script == "" && isCrontab(j.File) && j.Command != "" || j.Script != "" && isCronScript(j.File))
	if !isUnit && !isEntry || strings.Contains(text, "\n") {
		return errs.New(errs.Invalid, "%q cannot be a job", j.Unit+j.File)
	}
	return nil
}

func isTrigger(unit string) bool {
	kind := path.Ext(unit)
	return kind == ".timer" || kind == ".socket" || kind == ".path"
}
