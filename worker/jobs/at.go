package jobs

import (
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// atSpool has a shell script for each job of at(1).
const atSpool = "/var/spool/cron/atjobs"

// atJobs returns the jobs that wait in a spool of at(1). None of them can follow a workload.
func atJobs(spool string) (all []Candidate) {
	files, _ := filepath.Glob(spool + "/[a-zA-Z]*") // the pattern is valid
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil || !info.Mode().IsRegular() || info.Size() > maxText {
			continue
		}
		text, _ := os.ReadFile(file) // it may just have run
		// The script restores the environment and the directory of its user's shell. The commands follow this line.
		_, commands, _ := strings.Cut(string(text), "\n}\n")
		j := Job{File: file, Command: strings.TrimSpace(withoutComments(commands))}
		if j.Command == "" {
			continue
		}
		if u, err := user.LookupId(strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid))); err == nil {
			j.User = u.Username
		}
		c := Candidate{Job: j, Program: j.asProgram(homeOf(j.User)), transient: true}
		all = append(all, c.withScripts())
	}
	return all
}
