package programs

import (
	"bufio"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// opened is a drover command that runs beside the test.
type opened struct {
	cmd       *exec.Cmd
	in        io.WriteCloser
	out       *bufio.Reader
	complaint strings.Builder
}

func openCommand(t *testing.T, s *fixture.Cluster, args ...string) *opened {
	t.Helper()
	o := &opened{cmd: s.Coordinators[0].Command(t.Context(), append([]string{drover}, args...)...)}
	o.cmd.Stderr = &o.complaint
	o.in, _ = o.cmd.StdinPipe()
	out, _ := o.cmd.StdoutPipe()
	o.out = bufio.NewReader(out)
	fixture.Check(t, o.cmd.Start())
	return o
}

// enter starts a script in a workload, and returns once the script has printed a line.
func enter(t *testing.T, s *fixture.Cluster, name, script string) *opened {
	t.Helper()
	o := openCommand(t, s, "exec", "-i", name, "--", "sh", "-c", script)
	if _, err := o.out.ReadString('\n'); err != nil {
		t.Fatalf("%s in %s: %v, %v: %s", script, name, err, o.cmd.Wait(), &o.complaint)
	}
	return o
}

// endsWith waits for the command, which must fail with that kind and word.
func (o *opened) endsWith(t *testing.T, kind errs.Kind, word string) {
	t.Helper()
	o.cmd.Wait()
	if code := o.cmd.ProcessState.ExitCode(); code != kind.ExitCode() || !strings.Contains(o.complaint.String(), word) {
		t.Errorf("%q has ended with code %d and %q, want %s and %q", o.cmd.Args, code, &o.complaint, kind, word)
	}
}

// echoes checks that a command which ends in cat still runs.
func (o *opened) echoes(t *testing.T) {
	t.Helper()
	fmt.Fprintln(o.in, "ping")
	if line, err := o.out.ReadString('\n'); line != "ping\n" {
		t.Fatalf("the open command answers %q, %v: %v %s", line, err, o.cmd.Wait(), &o.complaint)
	}
}

// noExecLeft waits until a host has no cgroup of a command, and so none of its processes.
func noExecLeft(t *testing.T, m *cluster.Member) {
	t.Helper()
	hosttest.Eventually(t, "no command is left on "+m.Name, func() bool { return on(t, m, "find /sys/fs/cgroup -name '_exec.*' 2>/dev/null || true") == "" })
}

// identity prints what a command must share with its tree, for the process $p. It needs only sh and cat.
const identity = `while read -r k v; do case $k in Uid:|Gid:|Groups:|CapEff:|CapBnd:|CapAmb:|NoNewPrivs:|Umask:) echo $k $v;; esac; done < /proc/$p/status
	cat /proc/$p/limits /proc/$p/mountinfo`

// isLikeItsTree checks that a command has the namespaces, credentials and limits of a workload's root, and the variable
// COLOUR=green; and that files go in and out.
func isLikeItsTree(t *testing.T, s *fixture.Cluster, name, writable string) {
	t.Helper()
	pid := s.AwaitState(t, name, workload.Running).Status.Pid
	o := enter(t, s, name, "echo; exec cat")
	facts := func(pid string) string {
		return on(t, s.Alpha, "p="+pid+"; "+identity+"; for n in mnt pid net ipc uts; do readlink /proc/$p/ns/$n; done; stat -Lc %d:%i /proc/$p/root /proc/$p/cwd")
	}
	o.echoes(t)
	command := on(t, s.Alpha, "cat $(find /sys/fs/cgroup -path '*/_exec."+name+".*/command/cgroup.procs' | head -1)")
	if got, want := facts(command), facts(fmt.Sprint(pid)); got != want {
		t.Errorf("a command in %s has\n%s\nits tree has\n%s", name, got, want)
	}
	if o.in.Close(); o.cmd.Wait() != nil {
		t.Errorf("cat in %s fails at the end of its input: %s", name, &o.complaint)
	}
	file := writable + "/" + name
	s.Do(t, "cp", "/etc/debian_version", name+":"+file)
	want := on(t, s.Coordinators[0], "cat /etc/debian_version")
	if got := s.Do(t, "exec", name, "--", "sh", "-c", "echo $COLOUR; cat "+file); got != "green\n"+want+"\n" {
		t.Errorf("a command in %s prints %q", name, got)
	}
	if got := on(t, s.Coordinators[0], "drover cp "+name+":"+file+" - | tar xO"); got != want {
		t.Errorf("a copy from %s has %q", name, got)
	}
}

func TestExecAndCpEnterEveryKindOfWorkload(t *testing.T) {
	s := podmanCluster(t, true)
	on(t, s.Alpha, `mkdir -p /srv/root/tmp /srv/data; chmod 1777 /srv/root/tmp /srv/data
		for p in /usr/bin/sh /usr/bin/cat /usr/bin/sleep; do cp -L --parents $p $(ldd $p | grep -o '/[^ ]*') /srv/root; done
		podman run -d --name db --env COLOUR=green -p 6379:6379 --tmpfs /data`+redisInImage+`
		systemd-run --unit=nap -p User=nobody -p PrivateTmp=yes -p NoNewPrivileges=yes -p LimitNOFILE=777 -p UMask=0077 -p Restart=always \
			-p RestartSec=100ms -p AmbientCapabilities=CAP_NET_BIND_SERVICE -p WorkingDirectory=/srv -E COLOUR=green sleep 1000
		systemd-run --unit=bare -E COLOUR=green chroot --userspec=7:8 /srv/root sleep 1001`)
	s.Do(t, "run", "plain", "--host", "alpha", "--env", "COLOUR=green", "--user", "nobody", "--dir", "/srv", "--address", "10.77.0.61/24", "--", "sleep", "1000")
	s.Do(t, "run", "rooted", "--host", "alpha", "--env", "COLOUR=green", "--rootfs", "/srv/root", "--no-init", "--", "sleep", "1000")
	s.Do(t, "adopt", "db", "--host", "alpha", "--container", "podman:db", "--address", containerAddress+"/24") // redis overwrites its environment
	s.Do(t, "adopt", "nap", "--host", "alpha", "--unit", "nap.service")
	s.Do(t, "adopt", "bare", "--host", "alpha", "--pid", on(t, s.Alpha, "systemctl show bare -P MainPID"))
	for _, name := range []string{"plain", "rooted", "nap", "bare"} {
		isLikeItsTree(t, s, name, "/tmp")
	}
	isLikeItsTree(t, s, "db", "/data")
	if got := s.Do(t, "exec", "-t", "db", "--", "sh", "-c", "[ -t 0 ] && [ -c /dev/pts/0 ] && redis-cli ping"); got != "PONG\r\n" {
		t.Errorf("on the container's own terminal, redis-cli prints %q", got)
	}

	// Another user does not get the variables that the service could have rewritten.
	if got := s.Do(t, "exec", "-u", "root", "-e", "A=b c", "-w", "/etc", "nap", "--", "sh", "-c", "echo $(id -u) $A $PWD $HOME $COLOUR"); got != "0 b c /etc /root\n" {
		t.Errorf("with --user, --env and --dir it prints %q", got)
	}

	// A link in a root leads nowhere else.
	on(t, s.Alpha, "ln -s /srv/data /srv/root/tmp/out; ln -s ../../../../etc/debian_version /srv/root/tmp/secret")
	s.Refuses(t, errs.NotFound, []string{"/tmp/out"}, "cp", "/etc/issue", "rooted:/tmp/out/issue")
	s.Refuses(t, errs.NotFound, []string{"/tmp/secret"}, "cp", "-L", "rooted:/tmp/secret", "/tmp/")

	// A command ends with its tree, and does not keep the unit from restarting.
	o, before := enter(t, s, "nap", "trap '' HUP; echo; sleep 1000"), on(t, s.Alpha, "systemctl show nap -P MainPID")
	on(t, s.Alpha, "kill -9 "+before)
	o.endsWith(t, errs.Conflict, "has ended")
	hosttest.Eventually(t, "the unit has another process", func() bool {
		now := on(t, s.Alpha, "systemctl show nap -P MainPID")
		return now != before && now != "0"
	})
	o = enter(t, s, "rooted", "echo; sleep 1000")
	s.Do(t, "stop", "rooted", "--signal", "KILL")
	o.endsWith(t, errs.Conflict, "has ended")
	s.Refuses(t, errs.Conflict, []string{"rooted", "exited"}, "exec", "rooted", "--", "sh")

	o = enter(t, s, "db", "(sleep 1000 &); echo; sleep 1000")
	s.Move(t, "db", "beta")
	o.endsWith(t, errs.Conflict, "moving to beta")
	if got := s.Do(t, "exec", "db", "--", "sh", "-c", "echo $COLOUR /data/db*"); got != "green /data/db\n" {
		t.Errorf("on beta a command in the container prints %q", got)
	}
	noExecLeft(t, s.Alpha)
}

func TestExecAndCpThroughAFollower(t *testing.T) {
	s := fixture.New(t, cluster.Options{Coordinators: []string{"ceres", "vesta", "juno"}, Workers: []string{"alpha"}})
	desk := s.Coordinators[0]
	s.Do(t, "run", "web", "--user", "nobody", "--", "sleep", "1000")
	follower := s.Coordinators[1]
	if follower == s.AwaitLeader(t) {
		follower = s.Coordinators[2]
	}
	address, _, _ := strings.Cut(follower.Options.Address, "/")
	on(t, desk, `sed -i '/:7201/{/`+address+`:/!d}' /root/.config/drover/client.yaml; [ $(grep -c :7201 /root/.config/drover/client.yaml) = 1 ]`)

	t.Run("streams and exit codes", func(t *testing.T) {
		for script, want := range map[string]fixture.Answer{
			"echo out; echo err > /dev/stderr; exit 42": {Out: "out\n", Complaint: "err\n", Code: 42},
			"cat; kill -TERM $$":                        {Code: 128 + 15},
			"sleep 1000 & echo left":                    {Out: "left\n"},
		} {
			if got := s.Ask(t, "exec", "web", "--", "sh", "-c", script); got != want {
				t.Errorf("%s ends with %+v, want %+v", script, got, want)
			}
		}
		for program, code := range map[string]int{"no-such-program": 127, "/etc/passwd": 126} {
			if got := s.Ask(t, "exec", "web", "--", program); got.Code != code || !strings.Contains(got.Complaint, program) {
				t.Errorf("%s ends with %+v, want code %d", program, got, code)
			}
		}
		s.Refuses(t, errs.NotFound, []string{"nobody-else"}, "exec", "--user", "nobody-else", "web", "--", "true")
		want := fmt.Sprintf("%x  -", sha256.Sum256(make([]byte, 8<<20)))
		if got := on(t, desk, "head -c 8M /dev/zero | drover exec -i web -- cat | sha256sum"); got != want {
			t.Errorf("8 MiB come back as %s", got)
		}
	})

	t.Run("the end of the client ends the command", func(t *testing.T) {
		o := enter(t, s, "web", "trap '' HUP; setsid sleep 1000 & echo; sleep 1000")
		o.in.Write(make([]byte, 1<<20)) // which nobody reads
		for _, pid := range desk.Processes(regexp.MustCompile(`^\S*drover exec`)) {
			syscall.Kill(pid, syscall.SIGKILL)
		}
		o.cmd.Wait()
		noExecLeft(t, s.Alpha)
	})

	t.Run("a terminal", func(t *testing.T) { hasATerminal(t, s) })

	t.Run("copies", func(t *testing.T) {
		const list = `find . -printf '%p %y %m %T@ %l\n' | sort; cat a/*.txt`
		on(t, desk, `mkdir -p /srv/site/a/empty; cd /srv/site; echo hello > 'a/b c.txt'; head -c 3M /dev/urandom > big; ln -s /etc/passwd link
			chmod 750 big; touch -hd 2001-02-03 big link a; chmod 555 a
			drover cp /srv/site web:/tmp/www; drover cp web:/tmp/www /srv/back; cmp big ../back/big
			drover exec web -- mkdir /tmp/piped; tar c --format=pax . | drover cp - web:/tmp/piped; mkdir /srv/piped; drover cp web:/tmp/piped/. - | tar xp -C /srv/piped
			diff -r --no-dereference . /srv/piped`)
		want := on(t, desk, "cd /srv/site; "+list)
		if got := strings.TrimSpace(s.Do(t, "exec", "-w", "/tmp/www", "web", "--", "sh", "-c", list)); got != want {
			t.Errorf("the workload has\n%s\nwant\n%s", got, want)
		}
		if got := on(t, desk, "cd /srv/back; "+list); got != want {
			t.Errorf("the copy back has\n%s\nwant\n%s", got, want)
		}
		s.Refuses(t, errs.Refused, []string{"/etc/big"}, "cp", "/srv/site/big", "web:/etc")
		s.Refuses(t, errs.NotFound, []string{"/nowhere"}, "cp", "web:/nowhere", "/srv")

		o := openCommand(t, s, "cp", "-", "web:/tmp/www")
		io.WriteString(o.in, on(t, desk, "cd /srv/site; tar c big | head -c 99999; echo x"))
		files := func() string { return s.Do(t, "exec", "web", "--", "sh", "-c", "ls -A /tmp/www; cksum < /tmp/www/big") }
		hosttest.Eventually(t, "the copy has begun", func() bool { return strings.Contains(files(), ".drover-cp") })
		o.cmd.Process.Signal(os.Interrupt)
		o.endsWith(t, errs.Failed, "interrupted")
		if got, want := files(), on(t, desk, "ls -A /srv/site; cksum < /srv/site/big")+"\n"; got != want {
			t.Errorf("after ctrl-C the workload has\n%swant\n%s", got, want)
		}
	})

	t.Run("only operators", func(t *testing.T) {
		for _, role := range []string{"viewer", "mover", "operator"} {
			key := "/root/" + role
			newOperator(t, s, role, key)
			if role == "operator" {
				s.Do(t, "exec", "--identity", key, "web", "--", "true")
				continue
			}
			s.Refuses(t, errs.Forbidden, []string{role}, "exec", "--identity", key, "web", "--", "true")
			s.Refuses(t, errs.Forbidden, []string{role}, "cp", "--identity", key, "web:/etc/passwd", "/srv")
		}
	})

	t.Run("the death of the worker ends the command", func(t *testing.T) {
		o := enter(t, s, "web", "trap '' HUP; echo; cat; touch /tmp/whole")
		fixture.Check(t, s.Alpha.Restart(t.Context()))
		o.endsWith(t, errs.Unavailable, "lost")
		noExecLeft(t, s.Alpha)
		if strings.Contains(s.Insist(t, "exec", "web", "--", "ls", "/tmp"), "whole") {
			t.Error("the command has taken the worker's death for the end of its input")
		}
	})
}

// hasATerminal runs a shell in the workload web from a terminal.
func hasATerminal(t *testing.T, s *fixture.Cluster) {
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer master.Close()
	fd := int(master.Fd())
	unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0)
	peer, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), unix.TIOCGPTPEER, unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC)
	if errno != 0 {
		t.Fatal(errno)
	}
	slave := os.NewFile(peer, "terminal")
	unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 30, Col: 100})
	before, _ := unix.IoctlGetTermios(fd, unix.TCGETS)
	cmd := s.Coordinators[0].Command(t.Context(), "setsid", "--ctty", "--wait", drover, "exec", "-it", "web", "--", "sh", "-c",
		`trap 'stty size' WINCH; trap 'exit 3' INT; stty size; read word; echo "<$word>"; while :; do sleep 0.05; done`)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	fixture.Check(t, cmd.Start())
	slave.Close()
	screen := bufio.NewScanner(master)
	shows := func(want string) {
		t.Helper()
		var seen []string
		for screen.Scan() {
			if seen = append(seen, screen.Text()); screen.Text() == want {
				return
			}
		}
		t.Fatalf("the terminal shows %q, want %q", seen, want)
	}
	shows("30 100")
	if now, _ := unix.IoctlGetTermios(fd, unix.TCGETS); now.Lflag&(unix.ICANON|unix.ECHO|unix.ISIG) != 0 {
		t.Error("the terminal is not raw")
	}
	master.WriteString("hello\r")
	shows("<hello>")
	unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Row: 40, Col: 120})
	shows("40 120")
	master.WriteString("\x03")
	if cmd.Wait(); cmd.ProcessState.ExitCode() != 3 {
		t.Errorf("after ctrl-C it ends with %v, want the code of the command's trap", cmd.ProcessState)
	}
	if after, _ := unix.IoctlGetTermios(fd, unix.TCGETS); *after != *before {
		t.Errorf("the terminal is left as %+v, and was %+v", after, before)
	}
}

func openExecDisturbsNothing(t *testing.T, s *fixture.Cluster) {
	// It has no init, and so would never reap an orphan that it were given.
	s.Do(t, "run", "db", "--host", "alpha", "--no-init", "--volume", "/srv/db:/data", "--address", "10.77.0.62/24", "--",
		"redis-server", "--dir", "/data", "--save", "", "--unixsocket", "/tmp/redis.sock")
	writer := enter(t, s, "db", "cd /data; exec 3> written; (setsid sleep 1000 &); until redis-cli -s /tmp/redis.sock set a b 2>/dev/null; do sleep 0.05; done; exec cat")
	s.Do(t, "protect", "db", "--every", "1s", "--to", "beta")
	anotherPoint := func() {
		t.Helper()
		first := s.Workload(t, "db").Status.Points
		s.AwaitWorkload(t, "db", "there is another point", func(w api.Workload) bool {
			p := w.Status.Points
			return p != nil && !p.Newest.IsZero() && (first == nil || p.Newest.After(first.Newest))
		})
	}
	anotherPoint()
	s.Do(t, "checkpoint", "db", "--dir", "/srv/checkpoint", "--final-state", "running")
	writer.echoes(t)

	// CRIU cannot dump the server's end of this connection.
	const subscribe = "exec redis-cli -s /tmp/redis.sock subscribe news"
	enter(t, s, "db", subscribe).endsWith(t, errs.Conflict, "unix socket")
	anotherPoint()
	writer.echoes(t)
	s.Do(t, "unprotect", "db")

	subscriber := enter(t, s, "db", subscribe)
	if report := doctorAccepts(t, s, "db", "beta"); len(findings(report, "WARNING exec alpha", " sh ", "operator:")) != 2 {
		t.Errorf("the doctor does not name both commands, and who runs them: %+v", report.Findings)
	}
	s.Do(t, "migrate", "db", "--to", "beta", "--dry-run")
	writer.echoes(t)
	s.Do(t, "cp", "/etc/debian_version", "db:/data")

	refused := false
	m, err := s.Migrate(t.Context(), func(m api.Migration) {
		if m.Phase == migration.Released && !refused { // a rollback would lose the file
			refused = true
			if a := s.Ask(t, "cp", "/etc/issue", "db:/data"); !a.Is(errs.Conflict) {
				t.Errorf("a copy during probation ends with %+v", a)
			}
		}
	}, "db", "beta", "--probation", "5s")
	if err != nil || m.Phase != migration.Done || !refused {
		t.Fatalf("the migration ended as %s, %v", m.Phase, err)
	}
	writer.endsWith(t, errs.Conflict, "moving to beta")
	subscriber.endsWith(t, errs.Conflict, "moving to beta")
	noExecLeft(t, s.Alpha)
	if got := s.Do(t, "exec", "db", "--", "sh", "-c", "redis-cli get a; ls /data"); got != "b\ndebian_version\nwritten\n" {
		t.Errorf("on beta the workload has %q", got)
	}
	s.Do(t, "rm", "--force", "db")
}

// newOperator lists a person whose name is their role, and writes their key on the first coordinator's host.
func newOperator(t *testing.T, s *fixture.Cluster, role, file string) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	block, err1 := ssh.MarshalPrivateKey(private, "")
	key, err2 := ssh.NewPublicKey(public)
	fixture.Check(t, errors.Join(err1, err2))
	at := s.Coordinators[0].Path(file)
	fixture.Check(t, errors.Join(os.WriteFile(at, pem.EncodeToMemory(block), 0o600), os.WriteFile(at+".pub", ssh.MarshalAuthorizedKey(key), 0o600)))
	s.Do(t, "operator", "set", role, "--role", role, "--key", file+".pub")
}
