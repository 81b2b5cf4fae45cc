package doctor

import (
	"net"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/thread"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// forbidDuplicates makes pidfd_getfd fail in the calling thread.
func forbidDuplicates() error {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ, K: unix.SYS_PIDFD_GETFD, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, e := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); e != 0 {
		return e
	}
	return nil
}

// clientEnd returns one end of a connection, which the caller closes.
func clientEnd(t *testing.T, network, address string) *os.File {
	t.Helper()
	listener, err := net.Listen(network, address)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	client, err := net.Dial(network, listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { server.Close() })
	f, err := client.(interface{ File() (*os.File, error) }).File()
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// A program that closes a connection while the doctor has a duplicate still gets its events from epoll.
func TestConnectionsAreExaminedWithoutDuplicates(t *testing.T) {
	cmd := exec.Command("sleep", "3600")
	cmd.ExtraFiles = []*os.File{clientEnd(t, "tcp", "127.0.0.1:0"), clientEnd(t, "unix", "")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	err := cmd.Start()
	for _, f := range cmd.ExtraFiles {
		f.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	w := workload.Status{Name: "client", Spec: adopted(), State: workload.Running, Pid: cmd.Process.Pid}
	var inv workerapi.Inventory
	err = thread.Doomed(forbidDuplicates, func() (err error) {
		inv, err = doctorOf(here, w).Inspect(t.Context(), w.Name)
		return err
	})
	if err != nil || !inv.Options.TCPEstablished {
		t.Errorf("it has the options %+v and the findings %+v: %v", inv.Options, inv.Findings, err)
	}
}
