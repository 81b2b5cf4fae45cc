package placeholder

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// call is the command line that the shim has meant for runc.
type call []string

func (c call) verb() string {
	for _, arg := range c {
		if slices.Contains([]string{"create", "start", "exec", "kill", "delete"}, arg) {
			return arg
		}
	}
	return ""
}

// flag returns the value of an option, or "".
func (c call) flag(name string) string {
	if i := slices.Index(c, name); i >= 0 && i+1 < len(c) {
		return c[i+1]
	}
	return ""
}

// id returns the container id among the arguments, or "".
func (c call) id() string {
	const length = 64
	if i := slices.IndexFunc(c, func(arg string) bool { return len(arg) == length && strings.Trim(arg, "0123456789abcdef") == "" }); i >= 0 {
		return c[i]
	}
	return ""
}

// runc returns the name or path of the real runc.
func runc() string { return cmp.Or(os.Getenv("DROVER_RUNC"), "runc") }

// fail appends an error to runc's log, from which the shim reports it, and returns the exit code.
func (c call) fail(why error) int {
	log, err := os.OpenFile(c.flag("--log"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		fmt.Fprintln(os.Stderr, "drover:", why)
		return 1
	}
	defer log.Close()
	_ = json.NewEncoder(log).Encode(map[string]string{"level": "error", "msg": "drover: " + why.Error()}) // the exit code remains
	return 1
}

// asSubreaper is the first argument that makes Main run a subreaper.
const asSubreaper = "usher"

// Main takes the place of runc for a container whose Dir exists. args are that directory and runc's arguments. It returns
// the exit code.
func Main(args []string) int {
	switch {
	case len(args) < 2:
		return call(nil).fail(errors.New("only a container's shim starts it under this name"))
	case args[0] == asSubreaper:
		return runSubreaper(Dir(args[1]), args[2:])
	case args[0] == asProbeResponder:
		return runProbeResponder(args[1])
	}
	answer, c := Dir(args[0]).answer, call(args[1:])
	if args[0] == asPod {
		answer = answerPod
	}
	done, err := answer(c)
	if err == nil && !done {
		var program string
		if program, err = exec.LookPath(runc()); err == nil {
			err = syscall.Exec(program, append([]string{"runc"}, c...), os.Environ())
		}
	}
	if err != nil {
		return c.fail(err)
	}
	return 0
}

var (
	errNoTree     = errors.New("the container's move has been called off")
	errSecondCopy = errors.New("this container is moving here, and a start would make a second copy")
)

// answer handles one call of runc. If done is false, the caller then passes the call on to the real runc.
func (d Dir) answer(c call) (done bool, err error) {
	switch c.verb() {
	case "create":
		return true, d.startSubreaper(c)
	case "start": // it must not wait for the verdict: containerd kills a container whose start has been given up
		if !d.subreaperLives() {
			err = errNoTree
		}
		return true, err
	case "exec": // runc would run it beside the placeholder
		if err = d.Await(context.Background()); err == nil && !d.runs() && unix.Access(string(d), unix.F_OK) == nil {
			err = errNoTree
		}
	case "kill", "delete":
		err = d.cancelRestore()
	}
	return false, err
}

// startSubreaper starts the subreaper, and returns once that has created the placeholder.
func (d Dir) startSubreaper(c call) error {
	if err := os.Remove(d.file(ticketFile)); err != nil {
		return errSecondCopy
	}
	if err := errs.Except(mountAside(c.flag("--bundle")), os.ErrNotExist); err != nil { // runc reports a missing bundle
		return err
	}
	lock, err := os.Create(d.file(lockFile))
	if err != nil {
		return err
	}
	defer lock.Close()
	ready, theirs, err := os.Pipe()
	if err != nil {
		return err
	}
	defer ready.Close()
	cmd := exec.Command("/proc/self/exe", append([]string{asSubreaper, string(d)}, c...)...)
	cmd.Args[0], cmd.SysProcAttr = Name, &syscall.SysProcAttr{Setsid: true}
	if cmd.ExtraFiles = []*os.File{theirs, lock}; c.flag("--console-socket") == "" { // else the shim waits for the end of these
		cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	}
	if err = unix.Flock(int(lock.Fd()), unix.LOCK_EX); err == nil {
		err = cmd.Start()
	}
	if theirs.Close(); err != nil {
		return err
	}
	var said string
	if err := json.NewDecoder(ready).Decode(&said); err != nil {
		return errors.New("the process that waits for the container's program has died")
	} else if said != "" {
		return errors.New(said)
	}
	return nil
}

// cancelRestore ends a restore that is under way. If the subreaper has died, it lets the shim see the container end.
func (d Dir) cancelRestore() error {
	p, err := d.place()
	if err != nil {
		return nil //nolint:nilerr // there has never been a placeholder
	}
	if d.subreaperLives() {
		_ = unix.Kill(p.Subreaper, unix.SIGTERM) // it may have ended
	}
	if err := d.Await(context.Background()); err != nil || d.runs() {
		return err
	}
	exitAs(p.Pid, killed)
	return nil
}
