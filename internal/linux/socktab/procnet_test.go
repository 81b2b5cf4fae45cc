package socktab

import (
	"bytes"
	"net"
	"os"
	"slices"
	"testing"

	"drover/internal/linux/proc"
)

func TestAUnixListenerIsFoundAtAPathWithASpace(t *testing.T) {
	t.Chdir(t.TempDir()) // the address must be short
	l, err := net.Listen("unix", "my app.sock")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	all, err := BoundUnix(proc.ThisThread)
	if !slices.ContainsFunc(all, func(s Bound) bool { return s.Name == "my app.sock" && s.Listening && s.Inode != 0 }) {
		t.Errorf("it is not among %v: %v", all, err)
	}
}

func TestProcAndSockDiagAgreeOnAListener(t *testing.T) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	all, err := ListTCP(1 << Listening)
	i := slices.IndexFunc(all, func(s TCP) bool { return s.Local.String() == l.Addr().String() })
	if i < 0 {
		t.Fatalf("%s is not among %v: %v", l.Addr(), all, err)
	}
	table, err := os.ReadFile(proc.Path(proc.ThisThread, "net/tcp"))
	want := Inet{all[i].Local, all[i].Remote, Listening, uint64(all[i].Inode)}
	if !slices.Contains(slices.Collect(ParseInet(bytes.NewReader(table))), want) {
		t.Errorf("%v is not read from %s: %v", want, table, err)
	}
}
