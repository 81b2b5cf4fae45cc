package volumes

import (
	"context"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/internal/model/workload"
)

// hostsFiles are the names of logs and other files in system directories that describe the host, whoever writes them.
var hostsFiles = []string{
	"alternatives.log", "auth.log", "boot.log", "btmp", "cron.log", "daemon.log", "debug", "dpkg.log", "faillog", "kern.log",
	"lastlog", "messages", "secure", "syslog", "user.log", "utmp", "wtmp", "wtmp.db", "xtables.lock",
}

// IsHosts reports whether a file in a system directory must stay on its host, or cannot be a volume.
func IsHosts(file string) bool {
	return slices.Contains(hostsFiles, path.Base(Head(file))) || below([]string{"/dev", "/proc", "/sys"}, file) ||
		strings.HasPrefix(file, JavaCounters) || slices.Contains(conventional, path.Dir(path.Dir(file))) && workload.ProgramDir(file) == ""
}

// addSingleFiles takes the single files that the tree writes next to those of other programs, and its pid files in /run. A
// file that other programs use too stays, and is compared with the target's version instead.
func (s *search) addSingleFiles(ctx context.Context) error {
	var all []FoundDir
	note := func(file, why string) {
		standsAlone := isGeneral(path.Dir(file)) && workload.MayHoldData(file) && !IsHosts(file)
		if standsAlone && IsFile(s.Root+file) && !within(all, file) && !below(s.Volumes, file) && s.Local(path.Dir(file)) {
			all = append(all, FoundDir{file, why})
		}
	}
	for _, file := range s.Writes {
		note(Head(file), "it writes "+file)
	}
	for _, file := range s.pidFiles() {
		note(file, "it has the pid of one of its processes")
	}
	if len(all) == 0 {
		return nil
	}
	obstacles, err := s.Obstacles(ctx, DiscoveredPaths(all))
	for i, why := range obstacles {
		if why == "" && len(s.Taken)+len(s.Kept) < workload.MostFound {
			s.Taken = append(s.Taken, all[i])
		}
	}
	return err
}

// pidFiles returns the files directly in /run that name a process of the tree, except the one that its manager writes.
func (s *search) pidFiles() (all []string) {
	if len(s.Pids) == 0 {
		return nil
	}
	for _, file := range s.entries("/run") {
		if pid, written := PidIn(s.Root + file); file != s.PidFile && slices.Contains(s.Pids, pid) && s.Wrote(pid, written) {
			all = append(all, file)
		}
	}
	return all
}

// PidIn returns the pid in a pid file and when it was written, or 0 for any other file.
func PidIn(file string) (pid int, written time.Time) {
	info, err := os.Lstat(file)
	if err != nil || !info.Mode().IsRegular() || path.Ext(file) != ".pid" {
		return 0, written
	}
	pid, _ = strconv.Atoi(strings.TrimSpace(firstLine(file)))
	return pid, info.ModTime()
}
