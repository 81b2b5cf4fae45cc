package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// elsewhere are the facts of a host that is not the source's, though this test has only one.
func elsewhere() workerapi.HostFacts { f := here; f.Name = "beta"; return f }

func targetFindings(t *testing.T, inv workerapi.Inventory, here ...workload.Status) []workerapi.Finding {
	t.Helper()
	list, err := doctorOf(elsewhere(), here...).Judge(t.Context(), inv)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

func TestAHostLooksAtItsOwnFilesPidsAndPorts(t *testing.T) {
	tree, dir := victim(t, "log,listener")
	inv := inspect(t, tree, adopted())
	all := targetFindings(t, inv)
	if f, ok := find(all, "files", workerapi.Go); !ok {
		t.Errorf("the files are here and equal: %+v", f)
	}
	if _, no := find(all, "ports", workerapi.NoGo); !no { // the tree is still here
		t.Errorf("its port is taken by the tree itself, but the verdict is %+v", all)
	}
	if !slices.ContainsFunc(all, func(f workerapi.Finding) bool {
		return f.Check == "pids" && strings.Contains(f.Detail, strconv.Itoa(tree.Pid))
	}) {
		t.Errorf("its pids are taken by the tree itself, but the findings are %+v", all)
	}
	log := filepath.Join(dir, "log")
	if err := os.WriteFile(log, []byte("1234567"), 0o600); err != nil {
		t.Fatal(err)
	}
	if f, no := find(targetFindings(t, inv), "files", workerapi.NoGo); !no || !strings.Contains(f.Detail, log+" has 7 bytes here, 5 on the source") || !strings.Contains(f.Mend, "volume") {
		t.Errorf("a log that grew: %+v", f)
	}
}

func TestALinkInTheRootDoesNotLeadOutOfIt(t *testing.T) {
	root := t.TempDir()
	if err := os.Symlink("/etc", filepath.Join(root, "conf")); err != nil {
		t.Fatal(err)
	}
	inv := tree(func(i *workerapi.Inventory) {
		i.Spec.Rootfs = root
		i.Files = []workerapi.File{{Path: "/conf/passwd"}}
	})
	if f, no := find(targetFindings(t, inv), "files", workerapi.NoGo); !no || !strings.Contains(f.Detail, "/conf/passwd is not here") {
		t.Errorf("the host's own file was taken for the tree's: %+v", f)
	}
}

func TestWhatTheHostHasMountedBelowTheRootIsNotInIt(t *testing.T) {
	root := t.TempDir()
	mount(t, "none", filepath.Join(root, "tmp"), "tmpfs", 0)
	if err := os.WriteFile(filepath.Join(root, "tmp/file"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for kind, here := range map[workload.Kind]bool{workload.Run: false, workload.Adopt: true} {
		inv := tree(func(i *workerapi.Inventory) {
			i.Spec.Kind, i.Spec.Rootfs = kind, root
			i.Files = []workerapi.File{{Path: "/tmp/file", Mode: 0o100600}}
		})
		if f, no := find(targetFindings(t, inv), "files", workerapi.NoGo); no == here {
			t.Errorf("kind %s: %+v", kind, f)
		}
	}
}

func TestASharedVolumesFilesAreLookedForWhereTheHostHasThem(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "db"), []byte("123"), 0o600); err != nil {
		t.Fatal(err)
	}
	inv := tree(func(i *workerapi.Inventory) {
		i.Spec.Volumes = []workload.Volume{{Host: dir, Inside: "/data", Shared: true}}
		i.Files = []workerapi.File{{Path: "/data/db", Size: 3, Mode: 0o100600}}
		i.Spec.Accepted = []string{"uncompared:/data/db"} // it has no digest
	})
	if f, no := find(targetFindings(t, inv), "files", workerapi.NoGo); no {
		t.Errorf("%+v", f)
	}
}

func TestAnAddressWithoutALinkIsNoGo(t *testing.T) {
	inv := tree(func(i *workerapi.Inventory) { i.Spec.Address, i.OwnNetNS = "198.51.100.7/32", true })
	if f, no := find(targetFindings(t, inv), "address", workerapi.NoGo); !no || !strings.Contains(f.Mend, "198.51.100.7/32") {
		t.Errorf("%+v", f)
	}
}

func TestTheDoctorFindsAWorkloadByItsName(t *testing.T) {
	tree, _ := victim(t, "nothing")
	d := doctorOf(here,
		workload.Status{Name: "redis", Spec: adopted(), Epoch: 5, State: workload.Running, Pid: tree.Pid}, workload.Status{Name: "old", State: workload.Exited})
	inv, err := d.Inspect(t.Context(), "redis")
	if err != nil || inv.Epoch != 5 || inv.Processes[0].Host != tree.Pid {
		t.Errorf("got %+v, %v", inv, err)
	}
	if _, err := d.Inspect(t.Context(), "old"); errs.KindOf(err) != errs.Conflict {
		t.Errorf("an exited one: %v", err)
	}
	if _, err := d.Inspect(t.Context(), "none"); errs.KindOf(err) != errs.NotFound {
		t.Errorf("an unknown one: %v", err)
	}
	inv.Host, inv.Workload = "omega", "redis"
	list, err := d.Judge(t.Context(), inv)
	if f, no := find(list, "name", workerapi.NoGo); err != nil || !no || !strings.Contains(f.Detail, "running here") {
		t.Errorf("a namesake: %+v, %v", f, err)
	}
}
