package programs

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// connecting connects a client to a program as soon as that serves. ask asks the n-th question, from 1 on, over the same connection,
// and returns an error if the answer is wrong or does not come.
type connecting func(t *testing.T, s *fixture.Cluster, address string, client int) (ask func(n int) error)

// wants fails unless the answer is n: the program counts what it is asked.
func wants(n int, answer string, err error) error {
	if err == nil && strings.TrimSpace(answer) != strconv.Itoa(n) {
		err = fmt.Errorf("the answer is %.100q", answer)
	}
	return err
}

// line is a connection on which each question and each answer is a line.
type line struct {
	out io.Writer
	in  *bufio.Reader
}

func (l *line) ask(question string) (string, error) {
	if _, err := io.WriteString(l.out, question+"\n"); err != nil {
		return "", err
	}
	answer, err := l.in.ReadString('\n')
	return strings.TrimRight(answer, "\r\n"), err
}

// dialLine connects to a port of the program.
func dialLine(t *testing.T, s *fixture.Cluster, address, port string) *line {
	t.Helper()
	conn := fixture.Dial(t, s.Client, address+":"+port)
	if err := conn.SetDeadline(time.Time{}); err != nil {
		t.Fatal(err)
	}
	return &line{conn, bufio.NewReader(conn)}
}

func lineClient(t *testing.T, s *fixture.Cluster, address string, _ int) func(int) error {
	l := dialLine(t, s, address, "8080")
	return func(n int) error {
		answer, err := l.ask("question " + strconv.Itoa(n))
		return wants(n, answer, err)
	}
}

func redisClient(t *testing.T, s *fixture.Cluster, address string, client int) func(int) error {
	l := dialLine(t, s, address, "6379")
	return func(n int) error {
		answer, err := l.ask(fmt.Sprint("INCR client", client))
		return wants(n, strings.TrimPrefix(answer, ":"), err)
	}
}

func memcachedClient(t *testing.T, s *fixture.Cluster, address string, client int) func(int) error {
	l := dialLine(t, s, address, "11211")
	if answer, err := l.ask(fmt.Sprintf("set client%d 0 0 1\r\n0\r", client)); err != nil || answer != "STORED" {
		t.Fatalf("memcached answers %q, %v", answer, err)
	}
	return func(n int) error {
		answer, err := l.ask(fmt.Sprintf("incr client%d 1\r", client))
		return wants(n, answer, err)
	}
}

// visitor asks a web server for pages, over one connection for as long as the server keeps that.
type visitor struct {
	s       *fixture.Cluster
	address string
	conn    net.Conn
	in      *bufio.Reader
}

func visit(t *testing.T, s *fixture.Cluster, address string) *visitor {
	t.Helper()
	v := &visitor{s: s, address: address}
	t.Cleanup(v.leave)
	fixture.Dial(t, s.Client, address).Close()
	return v
}

func (v *visitor) leave() {
	if v.conn != nil {
		v.conn.Close()
		v.conn = nil
	}
}

func (v *visitor) page(path string) ([]byte, error) {
	if v.conn == nil {
		ctx, cancel := context.WithTimeout(context.Background(), hosttest.Patience)
		defer cancel()
		conn, err := v.s.Client.Dial(ctx, "tcp", v.address)
		if err != nil {
			return nil, err
		}
		v.conn, v.in = conn, bufio.NewReader(conn)
	}
	if _, err := fmt.Fprintf(v.conn, "GET %s HTTP/1.1\r\nHost: server\r\n\r\n", path); err != nil {
		return nil, err
	}
	answer, err := http.ReadResponse(v.in, nil)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %.100q", answer.Status, body)
	}
	if answer.Close {
		v.leave()
	}
	return body, err
}

// countClient is for web applications that count what each client asks.
func countClient(t *testing.T, s *fixture.Cluster, address string, client int) func(int) error {
	v := visit(t, s, address+":8080")
	return func(n int) error {
		page, err := v.page(fmt.Sprint("/?client=", client))
		return wants(n, string(page), err)
	}
}

// pageClient is for web servers that have staticPage.
func pageClient(t *testing.T, s *fixture.Cluster, address string, _ int) func(int) error {
	var want bytes.Buffer
	for i := range 125000 {
		fmt.Fprintf(&want, "%07d\n", i+1)
	}
	v := visit(t, s, address+":80")
	return func(int) error {
		page, err := v.page("/page")
		if err == nil && !bytes.Equal(page, want.Bytes()) {
			err = fmt.Errorf("the page of %d bytes is another one", len(page))
		}
		return err
	}
}

// prometheusClient asks for how many pages the server has served, itself among its clients.
func prometheusClient(t *testing.T, s *fixture.Cluster, address string, _ int) func(int) error {
	const served = `prometheus_http_requests_total{code="200",handler="/metrics"} `
	v, last := visit(t, s, address+":9090"), -1
	return func(int) error {
		page, err := v.page("/metrics")
		if err != nil {
			return err
		}
		_, after, _ := strings.Cut(string(page), served)
		text, _, _ := strings.Cut(after, "\n")
		now, err := strconv.Atoi(text)
		if err == nil && now <= last {
			err = fmt.Errorf("it has served %d pages, and had served %d", now, last)
		}
		last = now
		return err
	}
}

// streamClient receives a film as MPEG transport stream: packets of 188 bytes, which are numbered modulo 16 within each of its
// parts. An answer is a tenth of a second of it, about.
func streamClient(t *testing.T, s *fixture.Cluster, address string, _ int) func(int) error {
	l := dialLine(t, s, address, "9000")
	next := map[int]byte{}
	return func(int) error {
		packet := make([]byte, 188)
		for range 20 {
			if _, err := io.ReadFull(l.in, packet); err != nil {
				return err
			}
			part, number := int(packet[1]&0x1f)<<8|int(packet[2]), packet[3]&0xf
			if packet[0] != 'G' {
				return fmt.Errorf("a packet begins with %#x", packet[0])
			}
			if packet[3]&0x10 == 0 { // without content, not numbered
				continue
			}
			if want, seen := next[part]; seen && number != want {
				return fmt.Errorf("packet %d of part %d comes where %d is due", number, part, want)
			}
			next[part] = (number + 1) & 0xf
		}
		return nil
	}
}

// openConsole starts a program on the client's host that prints "ready" when it has a connection to the server, and then a line for
// each line that it reads.
func openConsole(t *testing.T, s *fixture.Cluster, greeting string, argv ...string) *line {
	t.Helper()
	var l *line
	hosttest.Eventually(t, argv[0]+" connects", func() bool {
		cmd := s.Client.Command(context.WithoutCancel(t.Context()), argv...)
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		var complaint strings.Builder
		cmd.Stderr = &complaint
		fixture.Check(t, cmd.Start())
		l = &line{in, bufio.NewReader(out)}
		end := func() { in.Close(); _ = cmd.Process.Kill(); _ = cmd.Wait() } // how it ends says nothing
		if greeting != "" {
			_, err = io.WriteString(in, greeting+"\n")
		}
		if answer, _ := l.in.ReadString('\n'); err != nil || strings.TrimSpace(answer) != "ready" {
			end()
			return false
		}
		t.Cleanup(end)
		return true
	})
	return l
}

// sqlClient writes a row and counts those that it has written, by a database's own client; the address is added to its arguments.
func sqlClient(argv ...string) connecting {
	return func(t *testing.T, s *fixture.Cluster, address string, client int) func(int) error {
		l := openConsole(t, s, "select 'ready';", append(argv[:len(argv):len(argv)], address)...)
		if answer, err := l.ask(fmt.Sprintf("create table asked%d (n int primary key); select 'made';", client)); err != nil || answer != "made" {
			t.Fatalf("the database answers %q, %v", answer, err)
		}
		return func(n int) error {
			answer, err := l.ask(fmt.Sprintf("insert into asked%[1]d values (%[2]d); select count(*) from asked%[1]d;", client, n))
			return wants(n, answer, err)
		}
	}
}

func rabbitClient(t *testing.T, s *fixture.Cluster, address string, client int) func(int) error {
	l := openConsole(t, s, "", "python3", "-c", rabbitQueue, address, strconv.Itoa(client))
	return func(n int) error {
		answer, err := l.ask(strconv.Itoa(n))
		return wants(n, answer, err)
	}
}

// rabbitQueue puts a number into a queue, waits until that is confirmed, and takes a number out.
const rabbitQueue = `import pika, sys
queue = "numbers" + sys.argv[2]
channel = pika.BlockingConnection(pika.ConnectionParameters(sys.argv[1])).channel()
channel.queue_declare(queue, durable=True)
channel.confirm_delivery()
print("ready", flush=True)
for line in sys.stdin:
    channel.basic_publish("", queue, line.strip().encode(), pika.BasicProperties(delivery_mode=2), mandatory=True)
    print(channel.basic_get(queue, auto_ack=True)[2].decode(), flush=True)`

// sshClient logs in, with a terminal, and lets the shell count lines.
func sshClient(t *testing.T, s *fixture.Cluster, address string, client int) func(int) error {
	key := fmt.Sprint("/srv/key", client)
	hosttest.Run(t, s.Client, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key)
	hosttest.Run(t, s.Alpha.Host, "sh", "-ec", "mkdir -p -m 0700 /root/.ssh; echo '"+hosttest.Run(t, s.Client, "cat", key+".pub")+"' >> /root/.ssh/authorized_keys")
	l := openConsole(t, s, "", "ssh", "-tt", "-i", key, "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null",
		"-o", "ServerAliveInterval=0", address, "stty -echo; echo ready; n=0; while read line; do n=$((n + 1)); echo $n; done")
	return func(n int) error {
		answer, err := l.ask("question")
		return wants(n, answer, err)
	}
}
