package bench

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/stats"

	"drover/testenv/bench/report"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

var (
	//go:embed byhand.sh
	byHandScript string
	//go:embed postcopy.sh
	postCopyScript string
)

const (
	byHandAddress = "10.77.0.51"
	masterSocket  = "/run/ssh-master"
	phaulProgram  = "/usr/local/bin/phaul"
)

// byHand moves a program without drover.
type byHand struct {
	*ground
	method  string
	pid     int // the same on every host it comes to
	on, off *cluster.Member
	lock    string // CRIU's --network-lock
	logFile string
	serves  bool
}

// byHandMethods are those that work here: rounds of CRIU's own need soft-dirty.
func (g *ground) byHandMethods(s study) []string {
	all := []string{report.Baseline}
	if g.softDirty {
		all = append(all, report.PreDumps, report.Phaul)
	}
	if s.postCopy {
		all = append(all, report.PostCopy)
	}
	return all
}

func startByHand(b *testing.B, g *ground, name string, c report.Case) *byHand {
	b.Helper()
	m := &byHand{ground: g, on: g.Workers[0], off: g.Workers[1], logFile: "/var/log/" + name + ".log", serves: isServer(c)}
	if m.lock = "nftables"; webClients[c.Program] > 1000 { // its library takes no descriptor above 1023
		m.lock = "skip"
	}
	if m.serves {
		hosttest.Run(b, m.on.Host, "ip", "address", "add", byHandAddress+"/24", "dev", "eth0")
		hosttest.Run(b, m.on.Host, "arping", "-q", "-U", "-c", "1", "-I", "eth0", byHandAddress) // it may have been elsewhere
	}
	// CRIU restores a tree with the ids that it had, so they must be ones that the other host has not given out.
	theirs := hosttest.Run(b, m.off.Host, "cat", "/proc/sys/kernel/ns_last_pid")
	hosttest.Run(b, m.on.Host, "sh", "-c", "echo $(($0 + 3000)) > /proc/sys/kernel/ns_last_pid", strings.TrimSpace(theirs))
	m.pid = hosttest.Start(b, m.on.Host, name, commandOf(c)...).Pid
	return m
}

func (m *byHand) address() string { return byHandAddress }

func (m *byHand) log(context.Context) (string, error) {
	text, err := os.ReadFile(m.on.Path(m.logFile))
	return string(text), err
}

func (m *byHand) end(ctx context.Context) error {
	_, err := m.on.Run(ctx, "sh", "-c", "kill -9 $0 $(cat /proc/$0/task/$0/children)", strconv.Itoa(m.pid))
	for _, w := range []*cluster.Member{m.on, m.off} { // a failed move may leave the address on either
		_, failed := w.Run(ctx, "ip", "address", "flush", "dev", "eth0", "to", byHandAddress+"/32")
		err = errors.Join(err, failed)
	}
	return err
}

// connect makes the SSH connection that is used, and empty folders for images: to make them is not the method's fault.
func (m *byHand) connect(ctx context.Context, target string) error {
	_, err := m.on.Run(ctx, "sh", "-ec", fmt.Sprintf(
		`ssh -q -f -N -M -S %[1]s -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null root@%[2]s </dev/null >/dev/null 2>&1
		fresh="rm -rf /run/images; mkdir /run/images"
		eval "$fresh"; ssh -S %[1]s root@%[2]s "$fresh"`, masterSocket, target))
	return err
}

// leave ends what a move left on the hosts, and says how large the images on the source were. What the dump locked the
// connections with is still there, and would be in the way of a move back.
func (m *byHand) leave(ctx context.Context) (images int64, err error) {
	said, err := m.on.Run(ctx, "sh", "-ec", `nft list tables | while read -r _ family table; do
			case $table in CRIU-*) nft delete table "$family" "$table" ;; esac
		done
		du -s -B 1 /run/images | cut -f 1
		rm -rf /run/images`)
	if err != nil {
		return 0, err
	}
	if _, err := m.off.Run(ctx, "rm", "-rf", "/run/images"); err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(said), 10, 64)
}

func (m *byHand) command(ctx context.Context, target string) *exec.Cmd {
	address := ""
	if m.serves {
		address = byHandAddress
	}
	if m.method == report.Phaul {
		return m.on.Command(ctx, phaulProgram, "-pid", strconv.Itoa(m.pid), "-target", target, "-log", m.logFile, "-address", address, "-ssh", masterSocket)
	}
	rounds := 0
	if m.method == report.PreDumps {
		rounds = 8 // as many as phaul would make
	}
	script := byHandScript
	if m.method == report.PostCopy {
		script = postCopyScript
	}
	source, _, _ := strings.Cut(m.on.Options.Address, "/")
	cmd := m.on.Command(ctx, "bash", "-c", script)
	cmd.Env = append(cmd.Env, "PID="+strconv.Itoa(m.pid), "SOURCE="+source, "TARGET="+target, "LOG="+m.logFile, "ADDRESS="+address,
		"ROUNDS="+strconv.Itoa(rounds), "LOCK="+m.lock)
	return cmd
}

func (m *byHand) move(ctx context.Context, _ *sights) (run report.Run, err error) {
	target, _, _ := strings.Cut(m.off.Options.Address, "/")
	if err := m.connect(ctx, target); err != nil {
		return run, fmt.Errorf("ssh to %s: %w", m.off.Name, err)
	}
	// That it is still there is the next move's to say.
	defer m.on.Run(context.WithoutCancel(ctx), "ssh", "-q", "-S", masterSocket, "-O", "exit", "root@"+target)
	before, err := sent(m.on.Host)
	if err != nil {
		return run, err
	}
	cmd := m.command(ctx, target)
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return run, fmt.Errorf("move by hand from %s to %s: %w: %s", m.on.Name, m.off.Name, err, strings.TrimSpace(complaint.String()))
	}
	after, err := sent(m.on.Host)
	if err != nil {
		return run, err
	}
	frozen, err := frozenFor(m.on)
	if err != nil {
		return run, err
	}
	at, rounds, err := figures(string(out))
	if err != nil {
		return run, err
	}
	images, err := m.leave(ctx)
	if err != nil {
		return run, err
	}
	m.on, m.off = m.off, m.on
	end, stopped := at["restored"], at["dumped"]-int64(frozen) // phaul restores before the dump has ended
	if m.method == report.PostCopy {                           // CRIU notes no time of the freeze
		end, stopped = max(end, at["dumped"]), at["begun"]
	}
	return report.Run{
		Blackout: report.InMillis(time.Duration(at["restored"] - stopped)),
		Total:    report.InMillis(time.Duration(end - at["begun"])),
		Wire:     after - before, Memory: images, Rounds: rounds,
	}, nil
}

// figures reads what a method says: lines of a word and a time, and of "round" and the pages that it wrote.
func figures(text string) (at map[string]int64, rounds []report.Round, err error) {
	at = map[string]int64{}
	for line := range strings.Lines(text) {
		name, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, err := strconv.ParseInt(number, 10, 64)
		if err != nil {
			return nil, nil, fmt.Errorf("the move by hand says %q: %w", line, err)
		}
		if name == "round" {
			rounds = append(rounds, report.Round{Pages: uint64(n)})
			continue
		}
		at[name] = n
	}
	for _, name := range []string{"begun", "dumped", "restored"} {
		if at[name] == 0 {
			return nil, nil, fmt.Errorf("the move by hand does not say %s: %q", name, text)
		}
	}
	return at, rounds, nil
}

// frozenFor is how long the final dump on the host held the tree, as CRIU counted it, until it had ended it.
func frozenFor(m *cluster.Member) (time.Duration, error) {
	dir, err := os.Open(m.Path("/run/images/final"))
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	s, err := stats.CriuGetDumpStats(dir)
	if err != nil {
		return 0, fmt.Errorf("read CRIU's figures of the dump: %w", err)
	}
	return time.Duration(s.GetFreezingTime()+s.GetFrozenTime()) * time.Microsecond, nil
}
