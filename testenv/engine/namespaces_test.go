package engine_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"drover/engine"
	"drover/engine/criu"
	"drover/internal/model/migration"
)

// elsewhere changes what its UTS and IPC namespaces hold.
const elsewhere = `
import socket, time
socket.sethostname("elsewhere")
for name, value in ("domainname", "far.example"), ("msgmax", "4321"), ("sem", "100 2000 30 40"), ("shmmax", "18446744073692774399"), ("sem_next_id", "7"):
    open("/proc/sys/kernel/" + name, "w").write(value)
while True:
    print("working", flush=True)
    time.sleep(0.01)
`

// namespacesOf returns what a process's UTS and IPC namespaces hold.
func namespacesOf(t *testing.T, pid int) string {
	t.Helper()
	out, err := exec.Command("nsenter", "--uts", "--ipc", "--target", strconv.Itoa(pid), "sh", "-c",
		"cd /proc/sys/kernel; hostname; cat domainname msgmax sem shmmax shmmni msgmnb; ipcs").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return string(out)
}

// namespaceImages returns the images of UTS and IPC namespaces, by name without a number.
func namespaceImages(t *testing.T, dir string) map[string]string {
	t.Helper()
	uts, err := filepath.Glob(filepath.Join(dir, "utsns-*.img"))
	must(t, err)
	ipc, err := filepath.Glob(filepath.Join(dir, "ipcns-*.img"))
	must(t, err)
	all := map[string]string{}
	for _, path := range append(uts, ipc...) {
		content, err := os.ReadFile(path)
		must(t, err)
		all[regexp.MustCompile(`\d+`).ReplaceAllString(filepath.Base(path), "N")] = string(content)
	}
	return all
}

// TestATreesUTSAndIPCNamespacesAreAsCRIUDescribesThem: with System V IPC it does that itself.
func TestATreesUTSAndIPCNamespacesAreAsCRIUDescribesThem(t *testing.T) {
	onHost(t, func() {
		for _, systemV := range []bool{false, true} {
			t.Run(fmt.Sprintf("System V IPC %t", systemV), func(t *testing.T) {
				v := startOutside(t, "unshare", "--uts", "--ipc", "python3", "-c", elsewhere)
				v.works(t)
				if systemV {
					must(t, exec.Command("nsenter", "--ipc", "--target", strconv.Itoa(v.tree.Pid), "ipcmk", "--semaphore", "3").Run())
				}
				before := namespacesOf(t, v.tree.Pid)
				byHand := t.TempDir()
				if out, err := exec.Command("criu", "dump", "--tree", strconv.Itoa(v.tree.Pid), "--images-dir", byHand, "--leave-running",
					"--manage-cgroups=ignore").CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
				images, err := os.Open(t.TempDir())
				must(t, err)
				defer images.Close()
				e := criu.New(criu.Config{})
				hold, err := e.Dump(t.Context(), engine.DumpRequest{Tree: v.tree, Images: images, FinalState: migration.Dead})
				must(t, err)
				_, err = hold.Commit(t.Context())
				must(t, err)
				want, got := namespaceImages(t, byHand), namespaceImages(t, images.Name())
				if len(want) < 2 || !maps.Equal(got, want) {
					t.Errorf("the images are\n%q, by CRIU\n%q", got, want)
				}
				eventually(t, "the tree has ended", func() bool { return len(v.pids()) == 0 })
				hold, err = e.Restore(t.Context(), engine.RestoreRequest{Images: images, Cgroup: v.tree.Cgroup})
				must(t, err)
				_, err = hold.Commit(t.Context())
				must(t, err)
				v.works(t)
				if after := namespacesOf(t, hold.Pid()); after != before {
					t.Errorf("they held\n%s\nand hold\n%s", before, after)
				}
			})
		}
	})
}

func TestAFirstSegmentJustBeforeTheFreezePutsTheDumpOff(t *testing.T) {
	onHost(t, func() {
		const script = "until [ -e /run/attach ]; do echo working; sleep 0.01; done; exec shm -kind sysv"
		v := startOutside(t, "unshare", "--uts", "--ipc", "sh", "-c", script)
		v.works(t)
		images, err := os.Open(t.TempDir())
		must(t, err)
		defer images.Close()
		_, err = criu.New(criu.Config{}).Dump(t.Context(), engine.DumpRequest{Tree: v.tree, Images: images, BeforeFreeze: func(context.Context) error {
			must(t, os.WriteFile("/run/attach", nil, 0o600))
			eventually(t, "it has attached a segment", func() bool {
				mapped, _ := os.ReadFile(fmt.Sprintf("/proc/%d/maps", v.tree.Pid))
				return strings.Contains(string(mapped), "/SYSV")
			})
			return nil
		}})
		if !errors.Is(err, engine.ErrMoment) || !strings.Contains(err.Error(), "has just created an IPC object") {
			t.Errorf("got %v, want that it is put off", err)
		}
	}, "./testenv/victims/shm")
}
