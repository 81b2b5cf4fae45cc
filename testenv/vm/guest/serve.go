package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"drover/engine/track"
	"drover/testenv/vm"
)

// openPort opens the machine's first virtio port, which appears a moment after its driver has loaded.
func openPort() (*os.File, error) {
	for range 1000 {
		if ports, _ := filepath.Glob("/dev/vport*p1"); len(ports) > 0 {
			return os.OpenFile(ports[0], os.O_RDWR, 0)
		}
		time.Sleep(10 * time.Millisecond)
	}
	return nil, errors.New("the machine has no virtio port")
}

// serve carries out one request after the other, until the port ends.
func serve() error {
	f, err := openPort()
	if err != nil {
		return err
	}
	if os.Getenv(vm.BareEnv) != "true" {
		if err := track.MMAnchor(); err != nil {
			return err
		}
	}
	go reportClock()
	in, out := json.NewDecoder(f), json.NewEncoder(f)
	if err := out.Encode(vm.Answer{}); err != nil { // the greeting
		return err
	}
	for {
		var r vm.Request
		if err := in.Decode(&r); err != nil {
			return err
		}
		if err := out.Encode(carryOut(r)); err != nil {
			return err
		}
	}
}

// reportClock writes the time to the second port, which only a machine of a vm.Pair has. A write waits until the port is
// connected.
func reportClock() {
	ports, _ := filepath.Glob("/dev/vport*p2")
	if len(ports) == 0 {
		return
	}
	f, err := os.OpenFile(ports[0], os.O_WRONLY, 0)
	for err == nil {
		_, err = fmt.Fprintln(f, time.Now().UnixNano())
		time.Sleep(vm.ClockEvery)
	}
	fmt.Fprintln(os.Stderr, "guest: report the clock:", err)
}

func carryOut(r vm.Request) (a vm.Answer) {
	var err error
	if len(r.Argv) > 0 {
		a.Out, a.Err, err = run(r.Argv)
	} else {
		err = os.MkdirAll(filepath.Dir(r.Path), 0o755)
		if err == nil {
			err = os.WriteFile(r.Path, r.Data, r.Mode)
		}
	}
	if err != nil {
		a.Failed = err.Error()
	}
	return a
}

func run(argv []string) (string, string, error) {
	var out, complaint strings.Builder
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Stdout, cmd.Stderr = &out, &complaint
	err := cmd.Run()
	return out.String(), complaint.String(), err
}
