package engine_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/criu"
	"drover/internal/model/migration"
)

// echo gives back what its clients send. It serves as many as places, and lets others wait to be accepted.
const (
	places = 3
	echo   = `
import select, socket
listener, clients = socket.create_server(("", 7000)), []
print("listens", flush=True) # and nothing later: a file's size is to be the same at the dump and at the restore
while True:
    for s in select.select(clients if len(clients) == 3 else [listener] + clients, [], [])[0]:
        if s is listener:
            clients.append(s.accept()[0])
            continue
        try:
            said = s.recv(100)
        except OSError: # it was connected when the tree was dumped
            said = b""
        if said:
            s.sendall(said)
        else:
            clients.remove(s)
            s.close()
`
)

func TestClientsDoNotNoticeADumpThatLeavesConnectionsAlone(t *testing.T) {
	onHost(t, func() {
		t.Run("in the host's network", func(t *testing.T) { leaveConnectionsAlone(t, false) })
		t.Run("in a network of its own", func(t *testing.T) { leaveConnectionsAlone(t, true) })
	})
}

// leaveConnectionsAlone dumps a tree again and again while clients ask it something, and restores it from the last images.
func leaveConnectionsAlone(t *testing.T, ownNetwork bool) {
	v := startEcho(t, ownNetwork)
	served := v.served(t)
	waiting := v.connect(t)
	waiting.say(t, 1)

	e := criu.New(criu.Config{})
	var images *os.File
	for n := range uint64(20) {
		var err error
		images, err = os.Open(t.TempDir())
		must(t, err)
		defer images.Close()
		h, err := e.Dump(t.Context(), engine.DumpRequest{Tree: v.tree, Options: v.opts, Images: images, FinalState: migration.Running})
		must(t, err)
		v.wantTables(t, "")
		for _, c := range served { // whatever locks a network or a socket at a dump does it still
			c.say(t, n)
		}
		_, err = h.Commit(t.Context())
		must(t, err)
		for _, c := range served {
			c.hear(t, n)
		}
	}
	if described, _ := filepath.Glob(filepath.Join(images.Name(), "tcp-stream-*")); len(described) > 0 {
		t.Errorf("connections were dumped: %q", described)
	}
	for _, c := range append(served, waiting) {
		c.wantNothingSentAgain(t)
	}
	must(t, served[0].Close())
	waiting.hear(t, 1) // its turn has come

	must(t, e.Kill(t.Context(), v.tree))
	eventually(t, "the tree has ended", func() bool { return len(v.pids()) == 0 })
	h, err := e.Restore(t.Context(), engine.RestoreRequest{Images: images, Options: v.opts, Cgroup: v.tree.Cgroup, Inherit: v.inherit})
	must(t, err)
	v.tree.Pid = h.Pid()
	_, err = h.Commit(t.Context())
	must(t, err)
	v.served(t) // which takes all places: the old connections are closed
}

// echoTree is a server and how it is dumped and restored.
type echoTree struct {
	*netTree
	address string
	opts    engine.Options
	inherit map[string]*os.File
}

func startEcho(t *testing.T, ownNetwork bool) *echoTree {
	t.Helper()
	argv := []string{"python3", "-c", echo}
	if ownNetwork {
		argv = append([]string{"unshare", "--net"}, argv...)
	}
	v := &echoTree{netTree: &netTree{outside: startOutside(t, argv...)}, address: "127.0.0.1:7000"}
	eventually(t, "the server listens", func() bool { return slices.Contains(v.reports(t), "listens") })
	v.holdNetwork(t)
	if ownNetwork {
		v.opts, v.inherit = v.options(t), map[string]*os.File{"n": v.network}
		v.link(t)
		v.address = "10.99.0.2:7000"
	}
	v.opts.ClosedTCP = true
	return v
}

// link joins the tree's network to the host's: what is dropped on the way is sent again, while a sender knows of what is dropped beside it.
func (v *netTree) link(t *testing.T) {
	t.Helper()
	inside := fmt.Sprintf("nsenter --net=/proc/%d/ns/net ", v.tree.Pid)
	for _, command := range []string{
		fmt.Sprintf("ip link add totree type veth peer name eth0 netns %d", v.tree.Pid),
		"ip addr add 10.99.0.1/24 dev totree", "ip link set totree up",
		inside + "ip addr add 10.99.0.2/24 dev eth0", inside + "ip link set eth0 up",
	} {
		argv := strings.Fields(command)
		if out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%s: %v: %s", command, err, out)
		}
	}
}

// client is a connection to the server.
type client struct{ *net.TCPConn }

// served returns as many clients as the server serves, each with its first answer.
func (v *echoTree) served(t *testing.T) (all []client) {
	t.Helper()
	for n := range uint64(places) {
		c := v.connect(t)
		c.say(t, n)
		c.hear(t, n)
		all = append(all, c)
	}
	return all
}

func (v *echoTree) connect(t *testing.T) client {
	t.Helper()
	conn, err := (&net.Dialer{Timeout: time.Minute}).DialContext(t.Context(), "tcp4", v.address)
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	return client{conn.(*net.TCPConn)}
}

func (c client) say(t *testing.T, n uint64) {
	t.Helper()
	_, err := c.Write(binary.LittleEndian.AppendUint64(nil, n))
	must(t, err)
}

func (c client) hear(t *testing.T, want uint64) {
	t.Helper()
	b := make([]byte, 8)
	_, err := io.ReadFull(c, b)
	must(t, err)
	if got := binary.LittleEndian.Uint64(b); got != want {
		t.Errorf("the server answers %d to %d", got, want)
	}
}

func (c client) wantNothingSentAgain(t *testing.T) {
	t.Helper()
	raw, err := c.SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		must(t, err)
		if info.Total_retrans != 0 {
			t.Errorf("a client sent %d segments again", info.Total_retrans)
		}
	}))
}
