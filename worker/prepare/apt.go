package prepare

import (
	"context"
	_ "embed"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/host/pace"
)

//go:embed quiet.sh
var quietScript []byte

// quietCommands are replaced by quietScript.
var quietCommands = []string{"invoke-rc.d", "service", "deb-systemd-invoke", "update-rc.d", "systemctl"}

// installScript installs its arguments. The file $0 exists until that has succeeded, and lets the next run finish what a
// power cut has interrupted. apt gets neither the lock, which is descriptor 3, nor the protection from the OOM killer.
const installScript = `(
	exec 3<&-
	echo 0 2>/dev/null >/proc/self/oom_score_adj
	umask 022
	apt_install() {
		apt-get -qy -o DPkg::Path="$PATH" -o DPkg::Lock::Timeout=300 -o Dpkg::Use-Pty=false -o Dpkg::Options::=--force-confold \
			--no-install-recommends --no-remove install "$@"
	}
	if [ -e "$0" ]; then
		dpkg --force-confold --configure --pending
		apt_install --fix-broken $(dpkg-query -Wf '${db:Status-Eflag} ${Package}\n' | sed -n 's/^reinstreq/--reinstall/p')
	fi
	touch "$0" && sync "${0%/*}" && apt_install "$@"
) && rm "$0"`

func hasApt() bool { return filepath.IsAbs(findProgram("apt-get", systemPath)) }

// lockDir waits until no other preparation runs, which may be the apt of an earlier worker. The caller closes the lock.
func lockDir(ctx context.Context, dir string, say progress) (*os.File, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	lock, err := os.Open(dir)
	for first := true; err == nil; first = false {
		if err = unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err == nil {
			return lock, nil
		}
		if errors.Is(err, unix.EWOULDBLOCK) {
			if first {
				say("waiting for an earlier installation, see %s", apt{dir: dir}.log())
			}
			wait.Sleep(ctx, 200*time.Millisecond)
			err = ctx.Err()
		}
	}
	lock.Close()
	return nil, err
}

// apt installs packages so that their services are neither started nor enabled.
type apt struct {
	dir  string
	lock *os.File
	say  progress
}

func (a apt) log() string { return filepath.Join(a.dir, "apt.log") }

// unfinished is the file $0 of installScript.
func (a apt) unfinished() string { return filepath.Join(a.dir, "unfinished") }

func (a apt) wasInterrupted() bool { return exists(a.unfinished()) }

// finish completes an installation that was interrupted.
func (a apt) finish(ctx context.Context) error {
	if !a.wasInterrupted() {
		return nil
	}
	return a.install(ctx, nil)
}

// update reads apt's sources. Unlike an installation, it would fail at once if another apt does so, as after a boot.
func (a apt) update(ctx context.Context) error {
	const listsLock, patience = "/var/lib/apt/lists/lock", 5 * time.Minute
	for deadline := time.Now().Add(patience); ; {
		a.say("apt-get update")
		_, err := run(ctx, "apt-get", "-q", "update")
		if err == nil || !isLocked(listsLock) {
			if err != nil { // one broken source need not matter
				a.say("%v", err)
			}
			return ctx.Err()
		}
		a.say("waiting for another apt, which holds %s", listsLock)
		for isLocked(listsLock) {
			if time.Now().After(deadline) {
				return errs.New(errs.Timeout, "another apt has held %s for %s", listsLock, patience).WithNext("repeat the command when that has ended")
			}
			if !wait.Sleep(ctx, 200*time.Millisecond) {
				return ctx.Err()
			}
		}
	}
}

func isLocked(path string) bool {
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	return unix.FcntlFlock(f.Fd(), unix.F_OFD_GETLK, &lock) == nil && lock.Type != unix.F_UNLCK
}

// choose returns the arguments for install. It notes in unavailable what to do about each of the other wishes.
func (a apt) choose(ctx context.Context, wishes []wish, unavailable map[string]string) ([]string, error) {
	if err := a.update(ctx); err != nil {
		return nil, err
	}
	command := []string{"apt-cache", "policy"}
	for _, w := range wishes {
		command = append(command, w.Name)
	}
	policy, err := run(ctx, command...)
	if err != nil {
		return nil, err
	}
	offers := parsePolicy(policy)
	var arguments []string
	for _, w := range wishes {
		if argument, advice := offers[w.Name].choose(w); advice != "" {
			unavailable[w.Name] = advice
		} else {
			arguments = append(arguments, argument)
		}
	}
	return installable(ctx, nil, arguments, unavailable), ctx.Err()
}

// installable returns good with those of the arguments that apt can install beside it, without removing anything. The
// earlier ones win a conflict.
func installable(ctx context.Context, good, arguments []string, unavailable map[string]string) []string {
	if len(arguments) == 0 || ctx.Err() != nil {
		return good
	}
	all := slices.Concat(good, arguments)
	_, err := run(ctx, append([]string{"apt-get", "-qq", "--simulate", "--no-install-recommends", "--no-remove", "install"}, all...)...)
	switch {
	case err == nil:
		return all
	case len(arguments) == 1:
		name, _, _ := strings.Cut(arguments[0], "=")
		unavailable[name] = "it conflicts with a package here, or lacks one: `apt-get --simulate install " + arguments[0] + "` says which"
		return good
	}
	half := len(arguments) / 2
	return installable(ctx, installable(ctx, good, arguments[:half], unavailable), arguments[half:], unavailable)
}

// install runs apt-get install.
func (a apt) install(ctx context.Context, arguments []string) error {
	a.say("%s", strings.Join(append([]string{"apt-get", "install"}, arguments...), " "))
	cmd, err := a.start(arguments)
	if err != nil {
		return errs.Wrap(err, "start apt")
	}
	return a.follow(ctx, cmd)
}

// start starts apt in a session of its own, so that it outlives the call and the worker.
func (a apt) start(names []string) (*exec.Cmd, error) {
	bin := filepath.Join(a.dir, "bin")
	if err := os.MkdirAll(bin, 0o700); err != nil {
		return nil, err
	}
	for _, name := range quietCommands {
		if findProgram(name, systemPath) == name { // scripts ask whether a host has the command
			continue
		}
		path := filepath.Join(bin, name)
		if err := durable.ReplaceShared(path, quietScript, 0o700); err != nil {
			return nil, err
		}
		if err := unix.Access(path, unix.X_OK); err != nil { // the scripts would find the real command
			return nil, errs.New(errs.Refused, "%s cannot be run: %w", path, err).WithNext("mount its file system without noexec, and repeat the command")
		}
	}
	log, err := os.OpenFile(a.log(), os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	cmd := exec.Command("/bin/sh", append([]string{"-c", installScript, a.unfinished()}, names...)...)
	cmd.Env = []string{
		"PATH=" + bin + ":" + systemPath, "HOME=/root", "DEBIAN_FRONTEND=noninteractive", "UCF_FORCE_CONFFOLD=1", "NEEDRESTART_SUSPEND=1",
		"SYSTEMD_OFFLINE=1", // for scripts that call systemctl by its path
	}
	cmd.Dir, cmd.Stdout, cmd.Stderr, cmd.ExtraFiles, cmd.SysProcAttr = "/", log, log, []*os.File{a.lock}, &syscall.SysProcAttr{Setsid: true}
	return cmd, pace.Normally(cmd.Start)
}

// follow waits for apt, and reports its newest line every few seconds.
func (a apt) follow(ctx context.Context, cmd *exec.Cmd) error {
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	last := func(n int) string {
		text, _ := os.ReadFile(a.log()) // it only informs
		return lastLines(string(text), n)
	}
	for said, tick := "", time.Tick(3*time.Second); ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick:
			if line := last(1); line != said {
				said = line
				a.say("apt: %s", line)
			}
		case err := <-ended:
			if err != nil {
				return errs.New(errs.Failed, "apt has failed: %s", last(4)).WithNext("see %s on that host, remove the cause, and repeat the command", a.log())
			}
			return nil
		}
	}
}
