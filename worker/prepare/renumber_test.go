package prepare

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
	"drover/worker/host/accounts"
)

// numbers reads text like "db=101 web=102".
func numbers(text string) (all []accounts.Number) {
	for word := range strings.FieldsSeq(text) {
		var n accounts.Number
		fmt.Sscanf(strings.Replace(word, "=", " ", 1), "%s %d", &n.Name, &n.ID)
		all = append(all, n)
	}
	return all
}

// sourceWith returns a host whose one workload needs some users, and which has others besides.
func sourceWith(host, needed, others string, isShared bool) source {
	s := source{HostNeeds: workerapi.HostNeeds{Host: host}, needs: []workerapi.Needs{{Workload: "db", Host: host}}, isShared: isShared}
	for _, n := range numbers(needed) {
		s.needs[0].Users = append(s.needs[0].Users, workerapi.Account{Name: n.Name, ID: n.ID})
	}
	for _, n := range numbers(needed + " " + others) {
		s.table.Users = append(s.table.Users, accounts.User{Name: n.Name, ID: n.ID})
	}
	return s
}

func TestAccountsMakeRoomUnlessSomethingRunsWithThem(t *testing.T) {
	isBusy := func(_ workerapi.MissingKind, a accounts.Number, _ int) string {
		if a.Name == "busy" {
			return "stop it"
		}
		return ""
	}
	db := []source{sourceWith("old", "db=101", "web=102", true)}
	replaced := []source{sourceWith("old", "db=101", "web=102", false)}
	for _, c := range []struct {
		name, here string
		sources    []source
		want       string
		blocks     bool
	}{
		{"bare", "", db, "", false},
		{"equal", "db=101", db, "db=101", false},
		{"taken", "mail=101 other=500", db, "mail=501 other=500", false},
		{"another number", "db=105", db, "db=101", false},
		{"swapped", "db=102 web=101", replaced, "db=101 web=102", false},
		{"in a row", "web=101 db=103 mail=102", replaced, "web=102 db=101 mail=502", false},
		{"a person", "bert=1000", []source{sourceWith("old", "ann=1000", "", true)}, "bert=20000", false},
		{"beside other services only what is needed", "web=103 mail=102", db, "web=103 mail=102", false},
		{"in use", "busy=101", db, "busy=101", true},
		{"in use, but not needed", "busy=102", replaced, "busy=102", false},
		{"two names", "db=101", []source{sourceWith("old", "db=101 alias=101", "", true)}, "db=101", false},
		{"owners disagree", "db=101", append(slices.Clone(db), sourceWith("third", "web=101", "", true)), "db=101", true},
	} {
		var p plan
		here := numbers(c.here)
		p.addRenumbering(workerapi.MissingUser, here, c.sources, isBusy)
		for _, pass := range [][]move{p.makingRoom, p.arriving} {
			before := slices.Clone(here)
			for _, m := range pass {
				if slices.ContainsFunc(before, func(n accounts.Number) bool { return n.ID == m.To }) {
					t.Errorf("%s: a pass both leaves and takes %d", c.name, m.To)
				}
				here[slices.Index(before, accounts.Number{Name: m.Name, ID: m.From})].ID = m.To
			}
		}
		if !slices.Equal(here, numbers(c.want)) || p.isBlocked() != c.blocks {
			t.Errorf("%s: got %v after %+v", c.name, here, p.steps)
		}
	}
}

func TestRenumberingLeavesTheFilesOfContainersAlone(t *testing.T) {
	const files = `mkdir -p etc/other 'etc/db [1]' srv/orphan/data usr/bin var/lib/other home/other/db var/lib/docker/volumes/v var/lib/docker/containers/c
		chown 999 etc/* srv/orphan srv/orphan/data var/lib/other home/other home/other/db var/lib/docker/volumes/v
		install -o 999 -m 4755 /dev/null usr/bin/tool
		printf '{"MountPoints": {"/a": {"Source": "%s"}, "/b": {"Source": "%s"}, "/c": {"Source": "%s"}}}' "$PWD/etc/db [1]" "$PWD/home/other/db" "$PWD" \
			> var/lib/docker/containers/c/config.v2.json`
	ownersIn := func(root string) owners {
		o := newOwners(root, []string{root}, nil, nil)
		o.processes = func() map[owner]string { return nil }
		return o
	}
	obstacle := func(root string) string {
		return ownersIn(root).obstacle(workerapi.MissingUser, accounts.Number{Name: "other", ID: 999}, 500)
	}
	renumber := func(root string) {
		if advice := obstacle(root); advice != "" {
			t.Fatal(advice)
		}
		if err := ownersIn(root).change(newIDs{users: map[int]int{999: 500}}); err != nil {
			t.Fatal(err)
		}
	}

	root := t.TempDir()
	sh(t, root, files)
	if advice := obstacle(root); !strings.Contains(advice, "container: /srv/orphan; run `usermod -u 500 other`, and `find / -xdev -uid 999`") {
		t.Errorf("the advice is %q", advice)
	}
	sh(t, root, "rm -r srv")
	renumber(root)
	if got := sh(t, root, "find * -uid 500 | sort; stat -c %a usr/bin/tool"); got != "etc/other home/other usr/bin/tool var/lib/other 4755" {
		t.Errorf("it has changed %q", got)
	}

	root = t.TempDir()
	sh(t, root, files+"\nrm -r var/lib/docker/*")
	renumber(root)
	if left := sh(t, root, "find . -uid 999"); left != "" {
		t.Errorf("without containers it leaves %q", left)
	}
}

func TestRenumberingKeepsCapabilitiesAndACLsAndFollowsNoLink(t *testing.T) {
	root, outside := t.TempDir(), t.TempDir()
	sh(t, root, fmt.Sprintf("touch program shared %[1]s/f; chown 999:999 program %[1]s/f; ln -s %[1]s link; chown -h 999 link", outside))
	aclFor := func(uid uint32) (acl []byte) {
		acl = binary.LittleEndian.AppendUint32(acl, 2)
		for _, e := range [][2]uint32{{1, ^uint32(0)}, {2, uid}, {4, ^uint32(0)}, {16, ^uint32(0)}, {32, ^uint32(0)}} {
			acl = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(acl, e[0]|4<<16), e[1])
		}
		return acl
	}
	mayBindPorts := append([]byte{1, 0, 0, 2, 0, 4}, make([]byte, 14)...)
	for _, err := range []error{
		unix.Setxattr(root+"/program", "security.capability", mayBindPorts, 0),
		unix.Setxattr(root+"/shared", aclAttributes[0], aclFor(999), 0),
		newOwners(root, []string{root}, nil, nil).change(newIDs{users: map[int]int{999: 500}, groups: map[int]int{999: 501}}),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := sh(t, root, "stat -c %u:%g program link link/f"); got != "500:501 500:0 999:999" {
		t.Errorf("the owners are %s", got)
	}
	if len(attribute(root+"/program", "security.capability")) == 0 || !slices.Equal(attribute(root+"/shared", aclAttributes[0]), aclFor(500)) {
		t.Error("a capability is lost, or the ACL has the old number")
	}
}
