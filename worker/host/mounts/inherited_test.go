package mounts

import (
	"strings"
	"testing"

	"github.com/moby/sys/mountinfo"

	"drover/internal/model/workload"
)

const host = `
20 1 254:1 / / rw shared:1 - ext4 /dev/vda1 rw
21 20 0:5 / /proc rw - proc proc rw
22 20 0:6 / /sys rw - sysfs sysfs rw
23 22 0:7 / /sys/fs/cgroup rw - cgroup2 cgroup rw
24 20 0:8 / /run rw shared:2 - tmpfs tmpfs rw
25 24 0:4 net:[1] /run/netns/a rw - nsfs nsfs rw
26 24 0:9 / /run/drover/images rw - tmpfs images rw
27 20 0:10 / /tmp rw - tmpfs tmpfs rw
28 20 0:11 / /net rw - autofs auto rw
29 20 254:2 / /srv rw - ext4 /dev/vda2 rw
30 29 254:3 / /srv/db rw - ext4 /dev/vda3 rw
31 20 0:12 / /home rw - tmpfs hidden rw
32 31 0:13 / /home rw - nfs4 server:/home rw
33 20 0:14 / /var/lib/containers/storage/overlay-containers/0a/userdata/shm rw - tmpfs shm rw
34 24 0:15 / /run/credentials/db.service ro - tmpfs tmpfs rw
`

func table(t *testing.T, text string) Table {
	t.Helper()
	all, err := mountinfo.GetMountsFromReader(strings.NewReader(strings.TrimPrefix(text, "\n")), nil)
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func TestATreeSeesWhatHoldsFilesOfTheHost(t *testing.T) {
	for _, c := range []struct {
		spec workload.Spec
		want string
	}{
		{workload.Spec{Kind: workload.Run, Tmp: workload.Own}, "/home /run /srv /srv/db"},
		{workload.Spec{Kind: workload.Run, Tmp: workload.Hosts}, "/home /run /srv /srv/db /tmp"},
		{workload.Spec{Kind: workload.Run, Run: workload.Own}, "/home /srv /srv/db"},
		{workload.Spec{Kind: workload.Run, Run: workload.Hosts, Volumes: []workload.Volume{{Inside: "/srv/db"}}}, "/home /run /srv"},
	} {
		if got := strings.Join(visible(c.spec, table(t, host), []string{"/run/drover"}), " "); got != c.want {
			t.Errorf("%+v sees %q, want %q", c.spec, got, c.want)
		}
	}
}

func TestTheHostsMountsAreToldFromTheTreesOwn(t *testing.T) {
	const tree = `
50 1 254:1 / / rw - ext4 /dev/vda1 rw
51 50 0:30 / /proc rw - proc proc rw
52 50 0:31 / /dev rw - tmpfs tmpfs rw
53 50 0:32 / /tmp rw - tmpfs tmpfs rw
54 50 0:8 / /run rw - tmpfs tmpfs rw
55 50 254:2 / /srv rw - ext4 /dev/vda2 rw
56 55 254:9 / /srv/gone rw - ext4 /dev/vdb1 rw
57 50 0:33 / /run/user/1000 rw - tmpfs tmpfs rw
58 50 254:2 /a /mnt rw - ext4 /dev/vda2 rw
59 50 254:1 /srv/data /data rw - ext4 /dev/vda1 rw
60 50 254:1 /opt /opt rw - ext4 /dev/vda1 rw
61 50 0:34 / /merged rw - overlay overlay rw
`
	s := workload.Spec{Kind: workload.Run, Tmp: workload.Own, Volumes: []workload.Volume{{Host: "/srv/data", Inside: "/data"}}}
	// What the host has unmounted is still its own if a tree cannot make it; /opt was a disk on the host that the tree comes from.
	if got := strings.Join(CommonHostMounts(s, table(t, tree), table(t, host)), " "); got != "/run /srv /opt /srv/gone" {
		t.Errorf("the host's are %q", got)
	}
}
