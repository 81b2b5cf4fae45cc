package manager

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestAHoldDelaysExecsAndGivesWayToAKill(t *testing.T) {
	c := Container{Bundle: t.TempDir(), Monitor: os.Getpid()}
	log := filepath.Join(c.Bundle, "log.json")
	starting, err := os.Create(log)
	if err != nil {
		t.Fatal(err)
	}
	brief, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := HoldExecs(brief, c); !errors.Is(err, unix.EAGAIN) {
		t.Errorf("while a runc is at work: %v", err)
	}
	starting.Close()
	release, err := HoldExecs(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	if _, err := unix.Open(log, unix.O_WRONLY|unix.O_NONBLOCK, 0); !errors.Is(err, unix.EWOULDBLOCK) {
		t.Errorf("a further runc would not wait: %v", err)
	}
	soon, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	kill := exec.CommandContext(soon, "/bin/sh", "-c", ": >>"+log, "kill")
	kill.Args[0] = "runc"
	if err := kill.Run(); err != nil {
		t.Errorf("runc kill: %v", err)
	}
}
