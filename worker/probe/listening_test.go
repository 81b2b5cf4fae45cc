package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"drover/internal/model/workload"
	"drover/worker/network/address"
	"drover/worker/tree/cgroup"
)

// listeningTree returns a tree that holds a listening socket. It accepts nothing: the test may do that for it.
func listeningTree(t *testing.T) (Tree, net.Listener) {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	socket, err := l.(*net.TCPListener).File()
	must(err)
	mount, err := cgroup.Mount()
	must(err)
	group, holder := cgroup.For(mount, fmt.Sprintf("test-%d-%d", os.Getpid(), time.Now().UnixNano())), exec.Command("sleep", "1000")
	holder.ExtraFiles = []*os.File{socket}
	must(errors.Join(group.Make(), holder.Start(), socket.Close()))
	t.Cleanup(func() {
		_, _ = holder.Process.Kill(), holder.Wait()
		must(errors.Join(l.Close(), group.Remove(context.Background())))
	})
	must(group.Move(holder.Process.Pid))
	st := workload.Status{State: workload.Running, Cgroup: string(group)}
	return Tree{Pid: holder.Process.Pid, Address: address.Host{}.Of(workload.Spec{}), Status: func() workload.Status { return st }}, l
}

func TestATreeWithoutProbesMustAcceptConnectionsOnItsOwnPorts(t *testing.T) {
	tree, l := listeningTree(t)
	all, err := tree.AskPorts(t.Context(), time.Second, time.Now())
	if err == nil || !strings.Contains(err.Error(), "does not accept") || len(all) != 1 || all[0].Passed {
		t.Fatalf("a program that hangs: %+v, %v", all, err)
	}
	for range 2 { // the first probe's connection, and the next one's
		go func() {
			if conn, err := l.Accept(); err == nil {
				conn.Close()
			}
		}()
	}
	all, err = tree.AskPorts(t.Context(), 0, time.Now())
	if err != nil || len(all) != 1 || !all[0].Passed || all[0].Probe.TCP != l.Addr().String() {
		t.Errorf("a program that serves: %+v, %v", all, err)
	}
}
