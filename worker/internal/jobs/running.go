package jobs

import (
	"context"
	"path"
	"slices"
	"strings"
	"sync"

	"drover/internal/linux/proc"
	"drover/worker/internal/supervisor"
)

// Running returns those of the jobs that have a run under way.
func Running(ctx context.Context, all []Job) (running []Job, err error) {
	if len(all) == 0 {
		return nil, nil
	}
	commands := sync.OnceValue(commandsOfCron)
	err = withUnits(ctx, func(u supervisor.Units) error {
		for _, j := range all {
			service := j.Starts
			if j.Unit == "" {
				service = j.missedUnit()
			} else if j.StartsWorkload || path.Ext(j.Unit) == ".socket" { // such a service does not end
				continue
			}
			d, err := u.Describe(ctx, service)
			if err != nil {
				return err
			}
			if d.Busy || j.Unit == "" && slices.ContainsFunc(commands(), j.isRunBy) {
				running = append(running, j)
			}
		}
		return nil
	})
	return running, err
}

// isRunBy reports whether a process of cron with this command line may be a run of the entry.
func (j Job) isRunBy(line string) bool {
	shell, want := j.environment()["SHELL"], j.program() // a shell may have replaced itself by the program
	if strings.HasPrefix(line, shell+"\x00-c\x00") && want != shell {
		want = j.Command
		if i := strings.IndexAny(want, `%\`); i >= 0 { // cron rewrites the rest
			want = want[:i]
		}
	}
	return strings.Contains(line, strings.TrimSpace(want))
}

// commandsOfCron returns the command lines of the processes that cron has started.
func commandsOfCron() (lines []string) {
	pids, _ := proc.All() // without /proc nothing else works either
	for _, pid := range pids {
		if p, err := proc.Stat(pid); err == nil && (p.Comm == "cron" || p.Comm == "run-parts") {
			for _, child := range proc.Children(pid) {
				line, _ := proc.Head(child, "cmdline")
				lines = append(lines, string(line))
			}
		}
	}
	return lines
}
