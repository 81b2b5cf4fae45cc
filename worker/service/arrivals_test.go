package service

import (
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"drover/internal/model/reason"
	"drover/worker/probe"
	"drover/worker/records"
)

func TestAPortIsServedWhileItsClientsAreAccepted(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	r := records.Record{Pid: os.Getpid(), Expected: records.Expected{Ports: []probe.Port{{Number: listener.Addr().(*net.TCPAddr).Port}}}}
	var watch probe.Watch
	finds := func(words string) {
		t.Helper()
		faults, err := portFaults(r, &watch)
		if found := reason.Find(faults, reason.ArrivalFaulty).Text; err != nil || !strings.Contains(found, words) || words == "" && found != "" {
			t.Fatalf("got %+v and %v, want %q", faults, err, words)
		}
	}
	finds("")
	for range 2 {
		client, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
	}
	finds("does not accept")
	finds("does not accept")
	accepted, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	finds("") // a busy server always has a queue

	stranger := exec.Command("sleep", "inf")
	if err := stranger.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = stranger.Process.Kill(), stranger.Wait() }()
	r.Pid = stranger.Process.Pid
	finds("no longer listens") // another program has the port

	r.Pid = os.Getpid()
	listener.Close()
	finds("no longer listens")
}
