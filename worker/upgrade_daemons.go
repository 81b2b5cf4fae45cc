package worker

import (
	"cmp"
	"context"
	"debug/buildinfo"
	"encoding/json"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/protocol"
)

// UpgradeDaemon is a running worker or coordinator.
type UpgradeDaemon struct {
	Role    string `json:"role"` // "worker" or "coordinator"
	Pid     int    `json:"pid"`
	Version string `json:"version"` // as its `drover version` says
}

// versionTimeout bounds the run of a daemon's program.
const versionTimeout = 10 * time.Second

// oldDaemons returns this host's daemons that are of a release before protocol.Previous. It leaves out those in
// containers, and those whose version it cannot learn.
func oldDaemons(ctx context.Context) ([]UpgradeDaemon, error) {
	pids, err := proc.All()
	if err != nil {
		return nil, errs.WrapAs(errs.Failed, err, "list this host's processes")
	}
	ownPids := proc.Namespace(os.Getpid(), "pid")
	var old []UpgradeDaemon
	for _, pid := range pids {
		commandLine, _ := proc.Head(pid, "cmdline") // a process that has ended has none
		role := roleOf(string(commandLine))
		if role == "" || pid == os.Getpid() || proc.Namespace(pid, "pid") != ownPids {
			continue
		}
		if v, known := versionOf(ctx, pid); known && isUnsupported(v.Release) {
			old = append(old, UpgradeDaemon{Role: role, Pid: pid, Version: v.Version})
		}
	}
	return old, nil
}

// roleOf returns the daemon that a command line from /proc may start, or "".
func roleOf(commandLine string) string {
	args := strings.Split(commandLine, "\x00")
	if len(args) > 1 && (args[1] == "worker" || args[1] == "coordinator") {
		return args[1]
	}
	return ""
}

// version is what `drover version --json` prints.
type version struct {
	Version string `json:"version"`
	Release string `json:"release"` // "" before 0.3.0
}

// versionOf asks a process's program for its version. /proc still leads to a program that was replaced on disk.
func versionOf(ctx context.Context, pid int) (v version, known bool) {
	program, err := os.Open(proc.Path(pid, "exe"))
	if err != nil {
		return v, false
	}
	defer program.Close()
	if !isRootsDrover(program) {
		return v, false
	}
	ctx, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/fd/3", "version", "--json")
	cmd.Args[0] = "drover"
	cmd.ExtraFiles = []*os.File{program} // the file that was checked, whatever the process has executed since
	out, err := cmd.Output()
	return v, err == nil && json.Unmarshal(out, &v) == nil
}

// isRootsDrover reports whether a program is drover, and only root can have written it. Any user can start a process that
// looks like a daemon, and root must not run its program.
func isRootsDrover(program *os.File) bool {
	var st unix.Stat_t
	if unix.Fstat(int(program.Fd()), &st) != nil || st.Uid != 0 || st.Mode&0o022 != 0 {
		return false
	}
	info, err := buildinfo.Read(program)
	return err == nil && info.Path == path.Join(info.Main.Path, "cmd/drover")
}

// isUnsupported reports whether a release, by its number, speaks a protocol before protocol.Previous.
func isUnsupported(number string) bool {
	number = cmp.Or(number, protocol.EarlierReleases[0].Number)
	return slices.ContainsFunc(protocol.EarlierReleases, func(r protocol.Release) bool { return r.Number == number && r.Format < protocol.Previous })
}
