package servers

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"testing"
)

// holding returns a workload whose only process has these sockets.
func holding(t *testing.T, name string, names []string, sockets ...interface{ File() (*os.File, error) }) Workload {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sleep", "600")
	for _, s := range sockets {
		f, err := s.File()
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		cmd.ExtraFiles = append(cmd.ExtraFiles, f)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's end has killed it
	return Workload{Name: name, Pid: cmd.Process.Pid, Names: func() []string { return names }}
}

func TestAnIdleClientIsFoundByItsSettings(t *testing.T) {
	port, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	dir := t.TempDir()
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: dir + "/s"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	if err := os.Symlink("s", dir+"/link"); err != nil {
		t.Fatal(err)
	}
	at := netip.MustParseAddrPort(port.Addr().String())
	found, err := new(Finder).Find(t.Context(), []Workload{
		holding(t, "app", []string{at.String(), dir + "/s"}, port, socket),
		holding(t, "web", []string{fmt.Sprint("localhost:", at.Port()), dir + "/link"}),
		holding(t, "other", []string{fmt.Sprint("127.0.0.2:", at.Port()), dir + "/none", dir, "localhost:99999"}),
	})
	want := []Tie{{User: "web", Owner: "app", At: at}, {User: "web", Owner: "app", Path: dir + "/link"}}
	if err != nil || !slices.Equal(found.Ties, want) {
		t.Errorf("the ties are %+v, %v; want %+v", found.Ties, err, want)
	}
}
