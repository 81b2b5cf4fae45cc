// Package pgload sets up PostgreSQL for the demo, the tests and the benchmarks, puts it under load over the network,
// and checks its data against what the clients were told.
//
// Server.Begin runs pgbench, which needs its connections to survive. Server.Count runs clients that reconnect after a
// failure and remember what was acknowledged.
package pgload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/testenv/cluster"
	"drover/testenv/host"
)

// programs is where Debian puts PostgreSQL's programs.
const programs = "/usr/lib/postgresql/17/bin/"

// Server describes a PostgreSQL server.
type Server struct {
	Name    string
	Dir     string // has its files
	Address string // of its own, without the prefix
	Buffers string // shared_buffers, as 128MB
	Scale   int    // of pgbench's tables: 16 MB each
	Client  *host.Host

	Connections int // max_connections; 0 is PostgreSQL's 100

	told int // transactions of the Works that have ended
}

func (s *Server) command() []string {
	return []string{
		programs + "postgres", "-D", s.Dir, "-c", "listen_addresses=" + s.Address, "-c", "unix_socket_directories=",
		"-c", "shared_buffers=" + s.Buffers, "-c", fmt.Sprint("max_connections=", cmp.Or(s.Connections, 100)),
	}
}

// asPostgres are the words before a command that root starts and that runs as PostgreSQL's user.
var asPostgres = []string{"setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"}

// Command returns the server's command line for root.
func (s *Server) Command() []string { return slices.Concat(asPostgres, s.command()) }

// Start makes the server, a workload of c on one of its workers, and returns once clients can use pgbench's tables.
func (s *Server) Start(ctx context.Context, c *cluster.Cluster, on *cluster.Member) error {
	if err := s.Create(ctx, on.Host); err != nil {
		return err
	}
	user, err := on.Run(ctx, "sh", "-c", "echo $(id -u postgres):$(id -g postgres)")
	if err != nil {
		return err
	}
	args := []string{
		"run", s.Name, "--host", on.Name, "--address", s.Address + "/24", "--user", strings.TrimSpace(user),
		"--volume", s.Dir + ":" + s.Dir, "--",
	}
	if _, err := c.Drover(ctx, append(args, s.command()...)...); err != nil {
		return err
	}
	return s.fill(ctx)
}

// StartAlone starts the server without drover and returns its pid. It uses a separate IPC namespace, which CRIU needs
// to dump System V memory.
func (s *Server) StartAlone(ctx context.Context, on *host.Host) (pid int, err error) {
	if err := s.Create(ctx, on); err != nil {
		return 0, err
	}
	take := fmt.Sprintf("ip address add %[1]s/24 dev eth0; arping -q -U -c 1 -I eth0 %[1]s", s.Address)
	if _, err := on.Run(ctx, "sh", "-ec", take); err != nil {
		return 0, err
	}
	d, err := on.Start(ctx, s.Name, slices.Concat([]string{"unshare", "--ipc"}, s.Command()))
	if err != nil {
		return 0, err
	}
	return d.Pid, s.fill(ctx)
}

// Create initializes an empty database with checksums. If Scale is 0, it uses a small WAL.
func (s *Server) Create(ctx context.Context, on *host.Host) error {
	segment, settings := 16, ""
	if s.Scale == 0 {
		segment = 1
		settings = "min_wal_size = 2MB\nmax_wal_size = 4MB\ncheckpoint_timeout = 30s\nupdate_process_title = off\n"
	}
	_, err := on.Run(ctx, "sh", "-ec", fmt.Sprintf(`install -d -o postgres -g postgres -m 0700 %[1]s
		%[2]s %[3]sinitdb -D %[1]s -A trust -k --wal-segsize=%[4]d --no-sync --no-instructions >/dev/null
		echo 'host all all 10.77.0.0/24 trust' >>%[1]s/pg_hba.conf
		printf '%[5]s' >>%[1]s/postgresql.conf
		sync -f %[1]s`, s.Dir, strings.Join(asPostgres, " "), programs, segment, settings))
	if err != nil {
		return fmt.Errorf("make a database: %w", err)
	}
	return nil
}

// answers returns once the server answers.
func (s *Server) answers(ctx context.Context) error {
	for {
		_, err := s.Query(ctx, "select 1")
		if err == nil {
			return nil
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
	}
}

func (s *Server) fill(ctx context.Context) error {
	if err := s.answers(ctx); err != nil || s.Scale == 0 {
		return err
	}
	_, err := s.Client.Run(ctx, append(s.pgbench(), "-i", "-q", "-s", strconv.Itoa(s.Scale), "postgres")...)
	return err
}

// Warm reads the tables into the server's buffers, as far as they fit.
func (s *Server) Warm(ctx context.Context) error {
	_, err := s.Query(ctx, "create extension pg_prewarm; select pg_prewarm('pgbench_accounts')")
	return err
}

// Check verifies all tables and indexes, and thereby their page checksums, with pg_amcheck.
func (s *Server) Check(ctx context.Context) error {
	_, err := s.Client.Run(ctx, programs+"pg_amcheck", "-h", s.Address, "-U", "postgres",
		"--install-missing", "--heapallindexed", "postgres")
	return err
}

// CheckFiles shuts down the server on that host and verifies the checksums of its files with PostgreSQL's own tool.
func (s *Server) CheckFiles(ctx context.Context, on *host.Host) error {
	first := commandLine(s.command())
	for _, pid := range on.Processes(first) {
		if err := signal(pid, unix.SIGINT); err != nil { // it does not wait for its clients
			return err
		}
	}
	for len(on.Processes(first)) > 0 {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			return fmt.Errorf("the server does not shut down: %w", ctx.Err())
		}
	}
	_, err := on.Run(ctx, append(slices.Clone(asPostgres), programs+"pg_checksums", "--check", "-D", s.Dir)...)
	return err
}

// commandLine matches command lines that begin like that, with spaces between the words.
func commandLine(words []string) *regexp.Regexp {
	return regexp.MustCompile("^" + regexp.QuoteMeta(strings.Join(words, " ")))
}

// signal sends a process a signal. One that has ended is no error.
func signal(pid int, s unix.Signal) error {
	if err := unix.Kill(pid, s); err != nil && !errors.Is(err, unix.ESRCH) {
		return err
	}
	return nil
}

// Query runs a query with psql and returns the unformatted result.
func (s *Server) Query(ctx context.Context, query string) (string, error) {
	out, err := s.Client.Run(ctx, programs+"psql", "-h", s.Address, "-U", "postgres", "-XAtqc", query)
	return strings.TrimSpace(out), err
}

func (s *Server) pgbench() []string {
	return []string{programs + "pgbench", "-h", s.Address, "-U", "postgres"}
}

// Work is a running pgbench. Each transaction updates three tables and a history.
type Work struct {
	server *Server
	log    string // on the client
	ended  chan error
	said   string
	ends   *[]time.Time // of its transactions; a pointer keeps Work comparable
}

// Seen is what the clients saw.
type Seen struct {
	Transactions int
	Longest      time.Duration // that one took
}

// Rate returns the transactions a second that ended between two times. Call it after End.
func (w *Work) Rate(from, to time.Time) (rate float64) {
	for _, at := range *w.ends {
		if at.After(from) && !at.After(to) {
			rate += 1 / to.Sub(from).Seconds()
		}
	}
	return rate
}

// Begin runs pgbench with that many clients, one connection each, until End. rate limits the transactions per second; 0
// means unlimited.
func (s *Server) Begin(ctx context.Context, clients, rate int) *Work {
	w := &Work{server: s, log: "/tmp/" + s.Name + "-work", ended: make(chan error, 1), ends: new([]time.Time)}
	argv := append(s.pgbench(), "-n", "-c", strconv.Itoa(clients), "-T", "86400", "-l", "--log-prefix="+w.log)
	if rate > 0 {
		argv = append(argv, "-R", strconv.Itoa(rate))
	}
	go func() {
		said, err := s.Client.Run(ctx, append(argv, "postgres")...)
		w.said = said
		w.ended <- err
	}()
	return w
}

var processed = regexp.MustCompile(`number of transactions actually processed: (\d+)`)

// End lets the clients finish. It checks that the history has exactly the acknowledged transactions, and that the three
// tables agree with it.
func (w *Work) End(ctx context.Context) (seen Seen, err error) {
	for _, pid := range w.server.Client.Processes(commandLine(append(w.server.pgbench(), "-n"))) {
		if err := signal(pid, unix.SIGALRM); err != nil { // pgbench's own clock: its time is up
			return seen, err
		}
	}
	if err := <-w.ended; err != nil {
		return seen, fmt.Errorf("pgbench: %w", err)
	}
	told := processed.FindStringSubmatch(w.said)
	if told == nil || !strings.Contains(w.said, "number of failed transactions: 0 ") {
		return seen, fmt.Errorf("transactions failed: %s", w.said)
	}
	seen.Transactions, _ = strconv.Atoi(told[1]) // digits
	if err := w.logged(func(took time.Duration, ended time.Time) {
		seen.Longest, *w.ends = max(seen.Longest, took), append(*w.ends, ended)
	}); err != nil {
		return seen, err
	}
	got, err := w.server.Query(ctx, balance)
	if w.server.told += seen.Transactions; err == nil && got != fmt.Sprint(w.server.told, "|t") {
		err = fmt.Errorf("the clients were told of %d transactions; the server has, and its tables agree: %s",
			w.server.told, got)
	}
	return seen, err
}

// balance asks how many transactions the history has, and whether the three tables agree with it.
const balance = `select count(*), sum(delta) = (select sum(abalance) from pgbench_accounts)
	and sum(delta) = (select sum(tbalance) from pgbench_tellers)
	and sum(delta) = (select sum(bbalance) from pgbench_branches) from pgbench_history`

// WentBack replaces End after a recovery to an earlier time, which resets the connections. It returns the number of
// transactions acknowledged by that time, and fails if the server has fewer or a partial one.
func (w *Work) WentBack(ctx context.Context, to time.Time) (told int, err error) {
	select {
	case <-w.ended: //nolint:errcheck // its connections have broken
	case <-ctx.Done():
		return 0, fmt.Errorf("pgbench still waits for its old connections: %w", ctx.Err())
	}
	if err := w.logged(func(_ time.Duration, ended time.Time) {
		if !ended.After(to) {
			told++
		}
	}); err != nil {
		return told, err
	}
	got, err := w.server.Query(ctx, balance)
	count, agree, _ := strings.Cut(got, "|")
	if has, _ := strconv.Atoi(count); err == nil && (told == 0 || has < told || agree != "t") {
		err = fmt.Errorf("the clients were told of %d transactions; the server has, and its tables agree: %s", told, got)
	}
	return told, err
}

// logged calls f with each transaction in pgbench's log, and removes the log.
func (w *Work) logged(f func(took time.Duration, ended time.Time)) error {
	files, err := filepath.Glob(w.server.Client.Path(w.log) + ".*")
	if err != nil {
		return err
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(text)) {
			var skip, took, seconds, micros int64
			if _, err := fmt.Sscan(line, &skip, &skip, &took, &skip, &seconds, &micros); err == nil { // "skipped" is none
				f(time.Duration(took)*time.Microsecond, time.Unix(seconds, 1000*micros))
			}
		}
		if err := os.Remove(file); err != nil {
			return err
		}
	}
	return nil
}
