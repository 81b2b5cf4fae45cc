package jobs

import (
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // dpkg's records have these sums
	"encoding/hex"
	"os"
	"os/user"
	"path"
	"slices"
	"strings"
	"sync"

	"drover/worker/driver/supervisor"
	"drover/worker/files/startfiles"
)

// Survey returns this host's entries of cron and at, its active timer and path units, its users' own, and
// the units named in also.
func Survey(ctx context.Context, units supervisor.Units, also []string) (all []Candidate, err error) {
	names, err := units.List(ctx, "active", "*.timer", "*.path")
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(names, also)))) {
		if !isTrigger(name) || strings.Contains(name, "/") {
			continue
		}
		c, err := describeUnit(ctx, units, name, slices.Contains(also, name))
		if err != nil {
			return nil, err
		}
		if c.Unit != "" {
			all = append(all, c)
		}
	}
	return slices.Concat(all, cronCandidates(), atJobs(atSpool), userJobs()), nil
}

func cronCandidates() (all []Candidate) {
	shipped := sync.OnceValue(startfiles.ConfigHost{}.Shipped)
	for _, l := range cronEntries() {
		c := Candidate{Job: l.job, GatedBy: l.gatedBy, text: l.job.Script}
		c.Program = l.job.asProgram(homeOf(l.job.User))
		for command := range strings.Lines(withoutComments(l.job.Script)) {
			c.Program.Commands = append(c.Program.Commands, []string{strings.TrimSpace(command)})
		}
		text, _ := os.ReadFile(l.job.File)
		sum := md5.Sum(text) //nolint:gosec // as above
		c.packaged = shipped()[l.job.File] == hex.EncodeToString(sum[:])
		if !c.packaged {
			c.calls = callsOfEntry(l.job)
		}
		all = append(all, c.withScripts())
	}
	return all
}

func homeOf(name string) string {
	if u, err := user.Lookup(name); err == nil {
		return u.HomeDir
	}
	return "/"
}

// expand fills a cron entry's variables and its user's home into a text.
func (j Job) expand(text, home string) string {
	values := j.environment()
	values["HOME"] = cmp.Or(values["HOME"], home)
	return os.Expand(strings.ReplaceAll(text, "~/", "$HOME/"), func(name string) string { return cmp.Or(values[name], "$"+name) })
}

// asProgram returns what a cron entry runs, with its variables and its user's home filled in.
func (j Job) asProgram(home string) startfiles.Program {
	words := append([]string{j.Command}, wordsOf(j.Command)...) // the whole line, and its single words
	for i, word := range words {
		words[i] = j.expand(word, home)
	}
	p := startfiles.Program{IsJob: true, Dir: cmp.Or(j.environment()["HOME"], home), Commands: [][]string{words[1:], words[:1], {cronProgram()}}}
	if len(words) > 2 && words[1] == "cd" {
		if p.Dir = path.Join(p.Dir, words[2]); path.IsAbs(words[2]) {
			p.Dir = words[2]
		}
		p.Commands = append(p.Commands, words[3:])
	}
	return p
}

// describeUnit returns the zero Candidate for a unit that has no file. It leaves out what a package's unit runs,
// unless wanted is set.
func describeUnit(ctx context.Context, units supervisor.Units, name string, wanted bool) (Candidate, error) {
	d, err := units.Describe(ctx, name)
	if err != nil || d.File == "" {
		return Candidate{}, err
	}
	c := Candidate{Job: Job{Unit: name, Starts: d.Starts, Enabled: d.Enabled}, Idle: !d.Active && !d.Enabled}
	if c.isOwnSocket() {
		c.Active = d.Active || c.Waits()
		c.Idle = c.Idle && !c.Active
	}
	c.transient = strings.HasPrefix(d.File, "/run/")
	if c.packaged = startfiles.IsPackaged(d.File) && !strings.Contains(name, "@"); c.packaged && !wanted {
		return c, nil
	}
	if d.CalendarOnly {
		c.Last = d.Last
	}
	service, err := units.Describe(ctx, d.Starts)
	c.User, c.requires, c.wants = service.User, slices.Concat(d.Requires, service.Requires), service.Wants
	c.calls = callsOfUnit(service)
	c.Program = startfiles.Program{IsJob: true, Commands: service.Commands, Dir: service.Dir, Files: slices.Concat(d.LocalPaths(), service.StartPaths())}
	c.Credentials = service.Credentials
	c = c.withScripts()
	handlers, failed := units.Handlers(ctx, d, service)
	for _, h := range handlers {
		c.Program.Files = append(c.Program.Files, h.StartPaths()...)
		c.Program.Commands = append(slices.Clone(c.Program.Commands), h.Commands...)
	}
	return c, cmp.Or(err, failed)
}

// Local returns the jobs of cron and at and the enabled units of any type that no package has brought or enabled.
func Local() (all []Candidate) {
	for _, name := range supervisor.EnabledByHand() {
		all = append(all, Candidate{Unit: name})
	}
	for _, c := range cronCandidates() {
		runsDirectory := c.File == systemCrontab && strings.Contains(c.Command, "run-parts") && strings.Contains(c.Command, "/etc/cron.")
		if !c.packaged && !runsDirectory {
			all = append(all, c)
		}
	}
	return append(all, atJobs(atSpool)...)
}

// withScripts adds the text of the local scripts that c's commands name.
func (c Candidate) withScripts() Candidate {
	c.text = withoutComments(c.text)
	for _, word := range slices.Concat(c.Program.Commands...) {
		if !path.IsAbs(word) && strings.Contains(word, "/") {
			word = path.Join(c.Program.Dir, word)
		}
		if !path.IsAbs(word) || startfiles.IsPackaged(word) || c.packaged {
			continue
		}
		if info, err := os.Stat(word); err == nil && info.Mode().IsRegular() && info.Size() <= maxText && (info.Mode()&0o100 != 0 || strings.HasSuffix(word, ".sh")) {
			text, _ := os.ReadFile(word) // what cannot be read names nothing
			c.text += withoutComments(string(text))
		}
	}
	return c
}

func withoutComments(script string) string {
	var kept strings.Builder
	for l := range strings.Lines(script) {
		if l = strings.TrimSpace(l); l != "" && l[0] != '#' {
			kept.WriteString(l + "\n")
		}
	}
	return kept.String()
}
