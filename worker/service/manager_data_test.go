package service

import (
	"errors"
	"os"
	"testing"

	"drover/internal/linux/fstab"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/files/volumes"
	"drover/worker/records"
)

func TestDataThatIsGoneOrWillBeHiddenIsAProblem(t *testing.T) {
	root := t.TempDir()
	err := errors.Join(
		os.MkdirAll(root+"/srv/db", 0o700),
		os.Mkdir(root+"/db", 0o700),
		os.Mkdir(root+"/etc", 0o700),
		os.WriteFile(root+"/etc/fstab", []byte("UUID=1 "+root+"/srv ext4\n"), 0o600),
	)
	if err != nil {
		t.Fatal(err)
	}
	declared, err := fstab.ReadBelow(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		dir      string
		recorded volumes.Identity
		want     string
	}{
		{dir: root + "/db"},
		{dir: root + "/srv/db", want: reason.MountPending},
		{dir: "/nonexistent/db", recorded: volumes.Identity{Inode: 7}, want: reason.VolumeMissing},
	} {
		v := workload.Volume{Host: c.dir, Inside: c.dir}
		r := records.Record{
			Spec:  workload.Spec{Name: "db", Volumes: []workload.Volume{v}},
			Place: records.Place{Volumes: []volumes.Volume{{Volume: v, Data: c.recorded, On: "/"}}},
		}
		if got, _ := dataProblem(r, declared); got.Code != c.want {
			t.Errorf("%s has the problem %+v, want %q", c.dir, got, c.want)
		}
	}
}
