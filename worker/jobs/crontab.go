package jobs

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/worker/files/startfiles"
	"drover/worker/host/mounts"
)

// The files are those of Debian's cron(8) and of cronie, in the format of crontab(5).
const (
	systemCrontab = "/etc/crontab"
	userCrontabs  = "/var/spool/cron/crontabs"
	// redHatCrontabs has the users' crontabs on a host without userCrontabs.
	redHatCrontabs = "/var/spool/cron"
	cronieHourly   = "/etc/cron.d/0hourly"
	debianCron     = "/usr/sbin/cron"
	cronie         = "/usr/sbin/crond"
)

// cronProgram returns the path of this host's cron daemon, which need not exist.
func cronProgram() string {
	if exists(cronie) && !exists(debianCron) {
		return cronie
	}
	return debianCron
}

// spool returns the directory in which this host's cron reads the users' crontabs.
func spool() string {
	if cronProgram() == cronie && !exists(userCrontabs) {
		return redHatCrontabs
	}
	return userCrontabs
}

func isUsers(file string) bool {
	return path.Dir(file) == userCrontabs || path.Dir(file) == redHatCrontabs
}

// isRead reports whether this host's cron reads a crontab. Debian's skips names with a dot, and cronie only backups.
func isRead(file string) bool {
	switch {
	case isUsers(file):
		return path.Dir(file) == spool()
	case cronProgram() == cronie:
		return !slices.Contains([]string{".rpmsave", ".rpmorig", ".rpmnew"}, path.Ext(file))
	}
	return !strings.Contains(path.Base(file), ".")
}

func lazily(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

var (
	crontabPath = lazily(`^(/etc/crontab|/etc/cron\.d/[\w-][\w.-]*|/var/spool/cron(/crontabs)?/\w[\w.-]*)$`)
	scriptPath  = lazily(`^/etc/cron\.(hourly|daily|weekly|monthly|yearly)/[\w-]+$`)
	assignment  = lazily(`^\s*(\w+)\s*=\s*(.*?)\s*$`)
	userEntry   = lazily(`^\s*(@\w+|[\d*]\S*(?:\s+\S+){4})()\s+(\S.*)$`)
	systemEntry = lazily(`^\s*(@\w+|[\d*]\S*(?:\s+\S+){4})\s+(\S+)\s+(\S.*)$`)
	anyGate     = lazily(`^\[ -e /run/drover-([a-z0-9-]+)\.jobs\.this-boot \] \|\| exit 0;[ \n]`)
	shellScript = lazily(`^#!\s*\S*(/|env\s+)(ba|da)?sh\b`)
)

// Places returns the files and directories that change when one of the jobs does, or when a job is added.
func Places(all []Job) []string {
	places := []string{systemCrontab, "/etc/cron.d", spool(), "/etc/systemd/system/timers.target.wants"}
	for _, j := range all {
		places = append(places, j.File)
	}
	return places
}

func isCrontab(file string) bool    { return crontabPath().MatchString(file) }
func isCronScript(file string) bool { return scriptPath().MatchString(file) }

// gateCommand returns the command that ends a shell unless the workload's gate is open.
func gateCommand(workload string) string { return "[ -e " + token(workload) + " ] || exit 0;" }

// cutGate removes a gate from the start of a shell's text, and returns the name of its workload.
func cutGate(text string) (rest, workload string) {
	if m := anyGate().FindStringSubmatch(text); m != nil {
		return text[len(m[0]):], m[1]
	}
	return text, ""
}

// line is one line of a crontab, or all of a script. Its text is head, the gate and tail.
type line struct {
	head, tail string
	gatedBy    string
	job        Job // zero for a comment or an assignment
}

// crontab is a crontab or a script of cron. Its lines keep their spelling.
type crontab struct {
	file      string
	lines     []line
	variables []string // in force at its end
}

func parseCrontab(file, text string) *crontab {
	c := &crontab{file: file}
	if isCronScript(file) && text != "" {
		first, rest, _ := strings.Cut(text, "\n")
		l := line{head: first + "\n"}
		l.tail, l.gatedBy = cutGate(rest)
		l.job = Job{File: file, Command: file, User: "root", Script: l.head + l.tail}
		c.lines = []line{l}
		return c
	}
	entry, owner := systemEntry(), ""
	if isUsers(file) {
		entry, owner = userEntry(), path.Base(file)
	}
	for whole := range strings.Lines(text) {
		l, bare := line{head: whole}, strings.TrimSuffix(whole, "\n")
		if m := assignment().FindStringSubmatch(bare); m != nil {
			c.variables = append(slices.DeleteFunc(slices.Clone(c.variables), func(v string) bool { return strings.HasPrefix(v, m[1]+"=") }), m[1]+"="+m[2])
		} else if m := entry.FindStringSubmatch(bare); m != nil {
			l.head = strings.TrimSuffix(bare, m[3])
			l.tail, l.gatedBy = cutGate(whole[len(l.head):])
			l.job = Job{
				File: file, Schedule: strings.Join(strings.Fields(m[1]), " "), User: owner + m[2], Command: strings.TrimSuffix(l.tail, "\n"),
				Variables: c.variables,
			}
		}
		c.lines = append(c.lines, l)
	}
	return c
}

func (c *crontab) String() string {
	var text strings.Builder
	for _, l := range c.lines {
		text.WriteString(l.head)
		if l.gatedBy != "" && l.job.Script != "" {
			text.WriteString(gateCommand(l.gatedBy) + "\n")
		} else if l.gatedBy != "" {
			text.WriteString(gateCommand(l.gatedBy) + " ")
		}
		text.WriteString(l.tail)
	}
	return text.String()
}

// setGate puts a job behind a workload's gate, or behind none for "".
func (c *crontab) setGate(j Job, workload string) {
	for i, l := range c.lines {
		if l.job.Is(j) {
			c.lines[i].gatedBy = workload
		}
	}
}

const retiredScript = "exit 0 # removed on another host\n"

// retire turns a job into a comment.
func (c *crontab) retire(j Job) {
	for i, l := range c.lines {
		if l.job.Is(j) && j.Script != "" {
			c.lines[i] = line{head: l.head + retiredScript + l.tail}
		} else if l.job.Is(j) {
			c.lines[i] = line{head: "# changed or removed on another host: " + l.head + l.tail}
		}
	}
}

// add appends a job with its variables, unless it is there. A script replaces the file's text.
func (c *crontab) add(j Job) {
	lacked := func(has []string) []string {
		return slices.DeleteFunc(slices.Clone(j.Variables), func(v string) bool { return slices.Contains(has, v) })
	}
	text := j.Script
	if text == "" {
		if slices.ContainsFunc(c.lines, func(l line) bool { return l.job.Is(j) && len(lacked(l.job.Variables)) == 0 }) {
			return
		}
		c.retire(j)
		fields := []string{j.Schedule, j.User, j.Command}
		if isUsers(c.file) {
			fields = []string{j.Schedule, j.Command}
		}
		if text = c.String(); text != "" && !strings.HasSuffix(text, "\n") {
			text += "\n"
		}
		text += strings.Join(append(lacked(c.variables), strings.Join(fields, " ")), "\n") + "\n"
	}
	*c = *parseCrontab(c.file, text)
}

// cronEntries returns the lines of all of cron's files that are jobs.
func cronEntries() (all []line) {
	system, _ := filepath.Glob("/etc/cron.*/*")
	users, _ := filepath.Glob(spool() + "/*")
	for _, file := range slices.Concat([]string{systemCrontab}, system, users) {
		info, err := os.Stat(file)
		if err != nil || !info.Mode().IsRegular() || info.Size() > maxText {
			continue
		}
		if isOn := isCrontab(file) && isRead(file) || isCronScript(file) && info.Mode()&0o100 != 0; !isOn {
			continue
		}
		text, _ := os.ReadFile(file) // it may just have been removed
		for _, l := range parseCrontab(file, string(text)).lines {
			l.job.Public = isPublic(file, info)
			if l.job.Script != "" {
				l.job.Schedule = scheduleOfDir(all, path.Dir(file))
			}
			if l.job.Command != "" && !strings.HasPrefix(l.tail, retiredScript) {
				all = append(all, l)
			}
		}
	}
	return all
}

// isPublic reports whether every user can read one of cron's files. Hardened hosts close the directory instead.
func isPublic(file string, info fs.FileInfo) bool {
	dir, err := os.Stat(path.Dir(file))
	return err == nil && dir.Mode()&0o001 != 0 && info.Mode()&0o004 != 0
}

// maxText is the size in bytes of the largest crontab or script that is read.
const maxText = 1 << 20

// scheduleOfDir returns when cron runs the scripts in a directory. It is "" if anacron decides that.
func scheduleOfDir(entries []line, dir string) string {
	for _, l := range entries {
		if (l.job.File == systemCrontab || l.job.File == cronieHourly) && strings.Contains(l.job.Command, dir) && !(strings.Contains(l.job.Command, "anacron") && exists("/usr/sbin/anacron")) {
			return l.job.Schedule
		}
	}
	return ""
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}

// editCrontab changes one of cron's files. It keeps the owner and mode, or gives a new file those that cron demands.
func editCrontab(file string, edit func(*crontab)) error { return editClosing(file, 0, edit) }

// editClosing is editCrontab, and also takes the permissions closed from a file that it changes.
func editClosing(file string, closed fs.FileMode, edit func(*crontab)) error {
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	c := parseCrontab(file, string(text))
	before := c.String()
	if edit(c); c.String() == before {
		return nil
	}
	f := startfiles.File{Path: mounts.Resolve(file), Sum: "new", Mode: 0o644, Modified: time.Now(), Content: []byte(c.String())}
	switch info, err := os.Stat(file); {
	case err == nil:
		st, _ := info.Sys().(*syscall.Stat_t)
		f.Mode, f.User.ID, f.Group.ID = info.Mode(), int(st.Uid), int(st.Gid)
	case isCronScript(file):
		f.Mode = 0o755
	case path.Dir(file) == userCrontabs:
		f.Mode, f.User.Name, f.Group.Name = 0o600, path.Base(file), "crontab"
	case isUsers(file):
		f.Mode, f.User.Name = 0o600, path.Base(file)
	}
	f.Mode &^= closed
	return startfiles.Host{}.Write(f)
}

// ReplacedScript returns this host's script that adding j would overwrite. It returns no file if that has the text of j,
// or of one of the known jobs.
func (j Job) ReplacedScript(known []Job) (f startfiles.File, err error) {
	if j.Script == "" {
		return f, nil
	}
	text, err := os.ReadFile(j.File)
	if err != nil {
		return f, errs.Except(err, fs.ErrNotExist)
	}
	first, rest, _ := strings.Cut(string(text), "\n")
	rest, _ = cutGate(rest)
	if has := first + "\n" + rest; has == j.Script || slices.ContainsFunc(known, func(o Job) bool { return o.Script == has }) {
		return f, nil
	}
	return startfiles.File{Path: j.File, Sum: "own", Mode: 0o700, Modified: time.Now(), Content: text}, nil
}

// MeetsOtherScript reports whether this host runs another script of its own in the place of j, which is an Outline.
func (j Job) MeetsOtherScript() bool {
	info, err := os.Stat(j.File)
	if j.ScriptSum == "" || err != nil || info.Mode()&0o100 == 0 {
		return false
	}
	text, _ := os.ReadFile(j.File) // it may just have been removed
	first, rest, _ := strings.Cut(string(text), "\n")
	_, gatedBy := cutGate(rest)
	return gatedBy == "" && !strings.HasPrefix(rest, retiredScript) && sumOf(first+"\n"+rest) != j.ScriptSum
}

// CheckHost fails if this host lacks what runs a job.
func (j Job) CheckHost() error {
	if j.File != "" && !exists(cronProgram()) {
		return errs.New(errs.Refused, "job %s needs cron", j.Name())
	}
	if isCrontab(j.File) && !isRead(j.File) {
		return errs.New(errs.Refused, "job %s needs a cron that reads that file", j.Name())
	}
	name := cmp.Or(j.User, "root")
	if _, err := user.Lookup(name); err != nil && exec.Command("getent", "passwd", "--", name).Run() != nil {
		return errs.New(errs.Refused, "job %s needs the user %s", j.Name(), name)
	}
	return nil
}
