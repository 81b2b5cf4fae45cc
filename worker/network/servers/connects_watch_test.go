package servers

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// dials is the variable that makes the test's program a client of the addresses in it.
const dials = "CONNECTS_TEST_DIALS"

func TestMain(m *testing.M) {
	if os.Getenv(dials) == "" {
		os.Exit(m.Run())
	}
	for at := range strings.FieldsSeq(os.Getenv(dials)) {
		network, address, _ := strings.Cut(at, "=")
		_, err := net.Dial(network, address)
		fmt.Println(err == nil, errors.Is(err, unix.ECONNREFUSED))
	}
}

// newRoot makes a cgroup that stands for a host's root.
func newRoot(t *testing.T) string {
	t.Helper()
	mount := "/sys/fs/cgroup"
	if _, err := os.Stat(mount + "/unified"); err == nil {
		mount += "/unified"
	}
	root, err := os.MkdirTemp(mount, "connects") //nolint:usetesting // it is a cgroup
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.Remove(root) })
	return root
}

// dial makes a cgroup, connects from it to NETWORK=ADDRESS, and removes it. It reports whether each connection was made,
// or was refused as by a port without a listener.
func dial(t *testing.T, root, cgroup string, addresses ...string) (made, wasRefused []bool) {
	t.Helper()
	dir := filepath.Join(root, cgroup)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	defer func() {
		for d := dir; d != root; d = filepath.Dir(d) {
			os.Remove(d)
		}
	}()
	group, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer group.Close()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = []string{dials + "=" + strings.Join(addresses, " ")}
	cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: int(group.Fd())}
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		made, wasRefused = append(made, strings.HasPrefix(line, "true")), append(wasRefused, strings.HasSuffix(line, "true\n"))
	}
	return made, wasRefused
}

func listen(t *testing.T, network, address string) net.Listener {
	t.Helper()
	l, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func open(t *testing.T, root string, rules connectRules) *connectWatch {
	t.Helper()
	w, err := openConnectWatch(root, "test", rules)
	if err != nil {
		t.Fatalf("%+v", err)
	}
	t.Cleanup(w.Close)
	return w
}

func sorted(all []connectSeen) []connectSeen {
	return slices.Compact(slices.SortedFunc(slices.Values(all), func(a, b connectSeen) int { return strings.Compare(a.At, b.At) }))
}

func TestConnectionsAreSeenAndRefusedInCgroupsThatComeAndGo(t *testing.T) {
	root, path, abstract := newRoot(t), t.TempDir()+"/s", fmt.Sprint("@connects-", os.Getpid())
	_, port, _ := net.SplitHostPort(listen(t, "tcp4", "127.0.0.1:0").Addr().String())
	listen(t, "unix", path)
	listen(t, "unix", abstract)
	at := "127.0.0.1:" + port
	servers := []string{"tcp=" + at, "unix=" + path, "unix=" + abstract}
	rules := connectRules{Clients: map[string]string{"/system.slice/app.service": "app"}}
	w := open(t, root, rules)

	dial(t, root, "system.slice/other.service", servers...)
	dial(t, root, "guest/system.slice/app.service", servers...)
	dial(t, root, "system.slice/app.service", "udp="+at)
	if seen := w.Take(); len(seen) > 0 {
		t.Errorf("other programs and datagrams count: %v", seen)
	}
	made, _ := dial(t, root, "system.slice/app.service/worker", servers...)
	want := []connectSeen{{connectAttempt{"app", path}, false}, {connectAttempt{"app", at}, false}, {connectAttempt{"app", abstract}, false}}
	if seen := sorted(w.Take()); !slices.Equal(seen, want) || slices.Contains(made, false) {
		t.Errorf("seen are %v, and made %v; want %v", seen, made, want)
	}

	for i := range want {
		want[i].Barred = true
		rules.Barred = append(rules.Barred, want[i].connectAttempt)
	}
	if err := w.Set(rules); err != nil {
		t.Fatal(err)
	}
	made, wasRefused := dial(t, root, "system.slice/app.service", append(servers, "tcp=0.0.0.0:"+port)...)
	if !slices.Equal(wasRefused, []bool{true, w.BarsUnix, w.BarsUnix, true}) {
		t.Errorf("of barred connections, %v are made and %v refused", made, wasRefused)
	}
	if seen := sorted(w.Take()); !slices.Equal(seen, want) {
		t.Errorf("seen are %v; want %v", seen, want)
	}
	if made, _ := dial(t, root, "system.slice/other.service", servers...); slices.Contains(made, false) {
		t.Errorf("another program is refused: %v", made)
	}
}

func TestTheProgramsOutliveTheirWatchUntilTheyAreRemoved(t *testing.T) {
	root, at := newRoot(t), listen(t, "tcp4", "127.0.0.1:0").Addr().String()
	rules := connectRules{Clients: map[string]string{"app": "app"}, Barred: []connectAttempt{{"app", at}}}
	open(t, root, rules).Close()
	if made, _ := dial(t, root, "app", "tcp="+at); made[0] {
		t.Error("the bar has ended with its watch")
	}
	rules.Barred = nil
	w := open(t, root, rules)
	if seen := w.Take(); len(seen) != 1 || !seen[0].Barred {
		t.Errorf("the next watch has learnt %v", seen)
	}
	if made, _ := dial(t, root, "app", "tcp="+at); !made[0] {
		t.Error("the earlier watch's bar is still there")
	}
	if err := removeConnectWatch(root, "test"); err != nil || len(w.attached()) > 0 {
		t.Errorf("programs are left: %v", err)
	}
}
