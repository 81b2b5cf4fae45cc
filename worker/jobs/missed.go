package jobs

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/schedule"
)

// cron reads its files and starts its jobs in the first seconds of a minute. A gate is not switched around then, so
// that every minute belongs to exactly one host.
const (
	quietBefore = 3 * time.Second
	quietAfter  = 6 * time.Second
)

// maxSkew is the largest difference between two hosts' clocks that jobs wait out.
const maxSkew = 10 * time.Minute

// CanSwitch reports whether jobs can be switched on or off now, without doubt about a run that is due.
func CanSwitch(all []Job, now time.Time) bool {
	return !slices.ContainsFunc(all, func(j Job) bool {
		return j.isDue(now.Add(-quietAfter), now.Add(quietBefore)) || j.Paused.After(now) && j.Paused.Sub(now) < maxSkew
	})
}

var nicknames = map[string]string{
	"@hourly": "0 * * * *", "@daily": "0 0 * * *", "@midnight": "0 0 * * *", "@weekly": "0 0 * * 0", "@monthly": "0 0 1 * *",
	"@yearly": "0 0 1 1 *", "@annually": "0 0 1 1 *",
}

// isDue reports whether cron would start the job after one time, and until another.
func (j Job) isDue(after, until time.Time) bool {
	fields, has := nicknames[j.Schedule]
	if !has {
		fields = j.Schedule
	}
	schedule, err := schedule.ParseCron(fields)
	if err != nil {
		return false
	}
	schedule.Zone = time.Local
	next, err := schedule.Next(after)
	return err == nil && !next.After(until)
}

// WasMissed reports whether a cron entry has been due between its pause and now.
func (j Job) WasMissed(now time.Time) bool { return !j.Paused.IsZero() && j.isDue(j.Paused, now) }

// missedUnit returns the name of the service in which RunMissed runs the job.
func (j Job) missedUnit() string {
	sum := sha256.Sum256([]byte(j.File + j.Schedule + j.Command))
	return fmt.Sprintf("drover-job-%x.service", sum[:6])
}

// RunMissed starts a cron entry as cron would, except that its output goes to the journal.
func (j Job) RunMissed(ctx context.Context) error {
	command, input := splitInput(j.Command)
	shell := j.environment()["SHELL"]
	args := []string{
		"--quiet", "--collect", "--no-block", "--unit", j.missedUnit(), "--description", "A missed run of " + j.Name(), "--uid", j.User,
		"-p", "Type=oneshot", "-p", "WorkingDirectory=-~", "-p", "StandardInput=data", "-p", "IgnoreSIGPIPE=no",
		"-p", "KillMode=process", // what the entry starts in the background goes on
		"-p", "EnvironmentFile=-/etc/environment", "-p", "EnvironmentFile=-/etc/default/locale", // as by pam_env; the entry's own come last
		"-p", "StandardInputData=" + base64.StdEncoding.EncodeToString([]byte(input)),
	}
	var env []string
	for name, value := range j.environment() {
		env = append(env, name+"="+workload.ShellWord(value))
	}
	// Every user can read a unit's environment, but not its files.
	file := "/run/" + j.missedUnit() + ".env"
	if err := os.WriteFile(file, []byte(strings.Join(env, "\n")+"\n"), 0o600); err != nil {
		return err
	}
	args = append(args, "-p", "EnvironmentFile="+file, "-p", "ExecStopPost=+/bin/rm "+file, "--", shell, "-c", strings.ReplaceAll(command, "$", "$$"))
	if out, err := exec.CommandContext(ctx, "systemd-run", args...).CombinedOutput(); err != nil {
		_ = os.Remove(file)
		return errs.New(errs.Failed, "start the missed run of %s: %w: %s", j.Name(), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// environment returns the variables of a cron entry, over cron's defaults.
func (j Job) environment() map[string]string {
	all := map[string]string{"PATH": "/usr/bin:/bin", "SHELL": "/bin/sh"}
	for _, v := range j.Variables {
		name, value, _ := strings.Cut(v, "=")
		if len(value) > 1 && strings.ContainsAny(value[:1], `"'`) && value[0] == value[len(value)-1] {
			value = value[1 : len(value)-1]
		}
		all[name] = value
	}
	return all
}

// splitInput separates a cron entry's command from its standard input, in which each unescaped % begins a line.
func splitInput(entry string) (command, input string) {
	command, input, has := strings.Cut(strings.NewReplacer(`\\`, `\`, `\%`, "%", "%", "\n").Replace(entry), "\n")
	if has && !strings.HasSuffix(input, "\n") {
		input += "\n"
	}
	return command, input
}
