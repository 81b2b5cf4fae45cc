package volumes

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/moby/sys/user"

	workerapi "drover/worker/api"
)

const books, ann, staff = 872, 1000, 50

// target has the service's user, and a person in the group staff.
var target = AccessHost{
	users:  []user.User{{Name: "root"}, {Name: "books", Uid: books, Gid: books}, {Name: "ann", Uid: ann, Gid: ann}},
	groups: []user.Group{{Name: "books", Gid: books}, {Name: "staff", Gid: staff, List: []string{"ann"}}},
}

// letting returns an ACL that lets only the owner and one user through. It goes with mode 0710.
func letting(uid uint32) []byte {
	const owner, mask, others, noID = 0x01, 0x10, 0x20, 1<<32 - 1
	acl := binary.LittleEndian.AppendUint32(nil, 2)
	for _, e := range [][3]uint32{{owner, 7, noID}, {namedUser, 1, uid}, {owningGroup, 0, noID}, {mask, 1, noID}, {others, 0, noID}} {
		acl = binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(acl, e[1]<<16|e[0]), e[2])
	}
	return acl
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func makeDir(t *testing.T, path string, p workerapi.PathAccess) {
	t.Helper()
	must(t, os.Mkdir(path, 0o700))
	dir, err := os.Open(path)
	must(t, err)
	defer dir.Close()
	must(t, ApplyAccess(dir, p))
}

// accessOpenDir returns a directory that every user can reach.
func accessOpenDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "drover-access-") //nolint:usetesting // others cannot reach that of t.TempDir
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	must(t, os.Chmod(dir, 0o755))
	return dir
}

func TestAParentThatIsMoreOpenOrShutsTheOwnerOutIsRefused(t *testing.T) {
	type p = workerapi.PathAccess
	open, closed := p{UID: books, GID: books, Mode: 0o755}, p{UID: books, GID: books, Mode: 0o700}
	for _, c := range []struct {
		name                string
		volume, there, here p // here is missing without a mode
		want                string
	}{
		{"it is missing", open, closed, p{}, ""},
		{"it is equal", open, closed, closed, ""},
		{"it is open", open, closed, open, "any user could read"},
		{"but the volume is closed", closed, closed, open, ""},
		{"it is open to a group", open, closed, p{UID: books, GID: staff, Mode: 0o750}, "user ann could read"},
		{"as on the source", open, p{UID: books, GID: staff, Mode: 0o710}, p{UID: books, GID: staff, Mode: 0o750}, ""},
		{"an ACL opens it", open, closed, p{UID: books, Mode: 0o710, ACL: letting(ann)}, "user ann could read"},
		{"an ACL lets the owner in", open, p{Mode: 0o710, ACL: letting(books)}, p{GID: staff, Mode: 0o710, ACL: letting(books)}, ""},
		{"it is closer", open, open, closed, ""},
		{"it shuts the owner out", open, open, p{Mode: 0o700}, "would keep user 872"},
	} {
		t.Run(c.name, func(t *testing.T) {
			home := filepath.Join(accessOpenDir(t), "home")
			volume := filepath.Join(home, "data")
			makeDir(t, home, c.there)
			makeDir(t, volume, c.volume)
			from := target.Describe([]string{volume}, nil, NewIDs())
			must(t, os.RemoveAll(home))
			if c.here.Mode != 0 {
				makeDir(t, home, c.here)
			}
			err := target.CheckParents(from, volume, true)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}

func TestAClosedDirectoryBehindALinkCounts(t *testing.T) {
	dir := accessOpenDir(t)
	makeDir(t, dir+"/closed", workerapi.PathAccess{Mode: 0o700})
	must(t, os.MkdirAll(dir+"/closed/disk/db", 0o755))
	must(t, os.Symlink("closed/disk", dir+"/data"))
	from := target.Describe([]string{dir + "/data/db"}, nil, NewIDs())
	must(t, os.Remove(dir+"/data"))
	if err := target.CheckParents(from, dir+"/data/db", false); err == nil || !strings.Contains(err.Error(), "/closed prevents") {
		t.Errorf("got %v", err)
	}
}

func TestANewParentIsAsOnTheSourceAndInheritsNothing(t *testing.T) {
	dir := t.TempDir()
	makeDir(t, dir+"/top", workerapi.PathAccess{Mode: 0o755, DefaultACL: letting(ann)})
	for name, want := range map[string]workerapi.PathAccess{
		"plain": {UID: books, GID: staff, Mode: 0o2750},
		"acl":   {Mode: 0o710, ACL: letting(books), DefaultACL: letting(books)},
	} {
		path := dir + "/top/" + name
		makeDir(t, path, target.ForParent(workerapi.VolumeAccess{Paths: map[string]workerapi.PathAccess{path: want}}, path))
		if got, _ := read(path); !cmp.Equal(got, want) {
			t.Errorf("%s is %+v, want %+v", name, got, want)
		}
	}
}

func TestANumberThatIsAnothersGivesThemNothing(t *testing.T) {
	bob := workerapi.Accounts{Users: map[int]string{ann: "bob"}}
	from := workerapi.VolumeAccess{Names: bob, Paths: map[string]workerapi.PathAccess{"/home/bob": {UID: ann, Mode: 0o710, ACL: letting(ann)}}}
	if p := target.ForParent(from, "/home/bob"); (person{uid: ann}).may(p, maySearch) {
		t.Errorf("ann gets into bob's home: %+v", p)
	}
	must(t, target.CheckOwners(from))
	for _, owners := range []workerapi.Accounts{bob, {Groups: map[int]string{staff: "ops"}}} {
		if target.CheckOwners(workerapi.VolumeAccess{Owners: owners}) == nil {
			t.Errorf("the files of %v may come", owners)
		}
	}
}
