package accounts

import (
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	workerapi "drover/worker/api"
)

// host has files of accounts in a directory, which Debian's own tools change and check.
type host struct {
	*Store
	t         *testing.T
	root      string
	workloads []string
}

func newHost(t *testing.T, script string, workloads ...string) *host {
	t.Helper()
	h := &host{t: t, root: t.TempDir(), workloads: workloads}
	h.sh(`mkdir etc; cd etc
		printf 'root:x:0:0:root:/root:/bin/bash\nwww-data:x:33:33::/var/www:/usr/sbin/nologin\nnobody:x:65534:65534::/:/bin/false\n' >passwd
		printf 'root:$y$root$%s:20000::::::\nwww-data:*:20000::::::\nnobody:*:20000::::::\n' $$ >shadow
		printf 'root:x:0:\nsudo:x:27:\nwww-data:x:33:\nmail:x:8:\ndocker:x:990:\nnogroup:x:65534:\n' >group
		sed 's/:x:[0-9]*:/:*::/' group >gshadow; chmod 640 shadow gshadow; chgrp 42 shadow; touch subuid subgid
		echo USERGROUPS_ENAB yes >login.defs; mkdir default; echo SHELL=/bin/sh >default/useradd
		` + script)
	h.restart()
	h.export("")
	return h
}

func (h *host) restart() { h.Store = New(h.root, h.root, func() []string { return h.workloads }) }

func (h *host) sh(script string) string {
	h.t.Helper()
	const tools = `R=$PWD; PATH=$PATH:/usr/sbin
		for tool in useradd usermod userdel groupadd; do eval "$tool() { command $tool -P $R \"\$@\"; }"; done
		`
	cmd := exec.Command("sh", "-ec", tools+script)
	cmd.Dir = h.root
	out, err := cmd.CombinedOutput()
	if err != nil {
		h.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (h *host) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

// export returns the host's table as another host gets it.
func (h *host) export(workload string) (t Table) {
	h.t.Helper()
	own, err := h.Export(h.t.Context(), workload)
	h.must(err)
	text, err := json.Marshal(own)
	h.must(err)
	h.must(json.Unmarshal(text, &t))
	h.must(t.Validate())
	return t
}

func (h *host) try(workload string, t Table) Result {
	h.t.Helper()
	r, err := h.Try(h.t.Context(), workload, Offer{Table: t, IsShared: len(h.Others(t, h.workloads)) > 0})
	h.must(err)
	return r
}

// moveTo moves a workload for good.
func (h *host) moveTo(to *host, workload string) Result {
	h.t.Helper()
	r := to.try(workload, h.export(workload))
	h.must(to.Keep(h.t.Context(), workload))
	h.workloads, to.workloads = without(h.workloads, []string{workload}), append(to.workloads, workload)
	h.ForgetLeft(func(name string) bool { return name == workload })
	return r
}

// user returns a user's ID, shell, hash and groups.
func (h *host) user(name string) string {
	h.t.Helper()
	return h.sh(`set -f; cd etc; echo $(grep ^` + name + `: passwd | cut -d: -f3,7) $(grep ^` + name + `: shadow | cut -d: -f2) \
		$(grep -E '[:,]` + name + `(,|$)' group | cut -d: -f1 | sort)`)
}

func (h *host) expect(name, want string) {
	h.t.Helper()
	if got := h.user(name); got != want {
		h.t.Errorf("%s is %q, want %q", name, got, want)
	}
}

const (
	allFiles = "cd etc; stat -c '%a %g' shadow passwd; sort passwd shadow group gshadow subuid subgid"
	addAnn   = `useradd -u 1000 -s /bin/bash -p '$y$a$one' -G sudo,mail,docker ann;`
)

func TestAReplacementGetsAllButRootsPassword(t *testing.T) {
	old := newHost(t, addAnn+"groupadd -g 1500 sales; usermod -aG sales ann; useradd -r -u 120 db; useradd -o -u 0 toor; useradd -o -u 120 -g db alias", "mail")
	fresh := newHost(t, "")
	root := fresh.user("root")
	old.moveTo(fresh, "mail")
	const others = allFiles + " | grep -v '^root:\\|^toor:'"
	if got, want := fresh.sh(others), old.sh(others); got != want {
		t.Errorf("the new host has\n%s\nand the old one\n%s", got, want)
	}
	fresh.expect("root", root)
	fresh.expect("toor", "")
}

func TestAHostWithServicesOfItsOwnGrantsNoLogin(t *testing.T) {
	old := newHost(t, addAnn+`groupadd ops; usermod -aG ops ann; useradd -u 1010 -p '$y$e$old' -G sudo eve; useradd -u 1011 -g sudo gus
		useradd -r -s /bin/sh -p '$y$f$ftp' ftp; usermod -aG docker www-data`, "mail")
	busy := newHost(t, `useradd -u 1010 -s /bin/bash -p '$y$e$own' eve; mkdir sudoers.d; echo '%ops ALL=(ALL) ALL' >sudoers.d/ops`, "shop")
	r := old.moveTo(busy, "mail")
	busy.expect("ann", "1000:"+GuestShell+" $y$a$one mail")
	busy.expect("eve", "1010:/bin/bash $y$e$own")
	busy.expect("ftp", "999:"+GuestShell+" $y$f$ftp")
	busy.expect("www-data", "33:/usr/sbin/nologin *")
	if gid := busy.sh("grep ^gus: etc/passwd | cut -d: -f4"); gid != "65534" || !slices.Equal(r.Own, []string{"eve"}) {
		t.Errorf("gus has the group %s, and the result is %+v", gid, r)
	}

	t.Log("the next replacement gets the logins of the service's first host, and not those of the host in between")
	busy.sh(`usermod -p '$y$a$two' ann; useradd -u 1020 -s /bin/bash -G sudo hal`)
	fresh := newHost(t, "")
	busy.moveTo(fresh, "mail")
	fresh.expect("ann", "1000:/bin/bash $y$a$two docker mail ops sudo")
	fresh.expect("hal", "1020:"+GuestShell+" !")
}

func TestAServiceThatReturnsBesideOthersBringsPasswordsButNoRights(t *testing.T) {
	home := newHost(t, `useradd -u 1000 -s /bin/bash -p '$y$a$one' ann; useradd -u 1001 -s /bin/bash key`, "mail", "shop")
	spare := newHost(t, "")
	home.moveTo(spare, "mail")
	spare.sh(`usermod -p '$y$a$two' -aG sudo ann; usermod -p '$y$k$new' key; useradd -u 1002 -s /bin/bash -G sudo dave`)
	spare.moveTo(home, "mail")
	home.expect("ann", "1000:/bin/bash $y$a$two")
	home.expect("key", "1001:/bin/bash !")
	home.expect("dave", "1002:"+GuestShell+" !")
}

func TestAServicesOwnUserKeepsItsGroupsExceptThoseOfSudo(t *testing.T) {
	old, busy := newHost(t, "usermod -aG docker,sudo www-data"), newHost(t, "", "shop")
	table := old.export("")
	table.Used = []string{"www-data"}
	busy.try("web", table)
	busy.expect("www-data", "33:/usr/sbin/nologin * docker")
}

func TestAnOlderPasswordNeverReplacesANewerOne(t *testing.T) {
	a, b := newHost(t, addAnn, "mail", "files"), newHost(t, "")
	early := a.export("files")
	a.moveTo(b, "mail")
	b.sh(`usermod -p '$y$a$two' ann; touch -d 2001-01-01 etc/shadow # its clock is wrong`)
	b.try("files", early)
	b.expect("ann", "1000:/bin/bash $y$a$two docker mail sudo")
	b.moveTo(a, "mail")
	a.expect("ann", "1000:/bin/bash $y$a$two docker mail sudo")
}

func TestAnAccountThatWasMadeByHandGetsThePasswordAndKeepsItsRights(t *testing.T) {
	old, fresh := newHost(t, `useradd -u 1000 -s /bin/false -p '$y$a$one' -G mail ann`, "mail"), newHost(t, "")
	fresh.sh("useradd -u 1000 -s /bin/bash -G sudo ann")
	old.moveTo(fresh, "mail")
	fresh.expect("ann", "1000:/bin/bash $y$a$one mail sudo")
}

func TestADeletedUserStaysDeleted(t *testing.T) {
	a, b := newHost(t, addAnn+"useradd -r db", "mail"), newHost(t, "")
	early := a.export("mail")
	a.moveTo(b, "mail")
	b.sh("userdel ann; userdel db; useradd -u 1000 bea")
	b.try("files", early)
	b.expect("ann", "")
	b.restart()
	b.moveTo(a, "mail")
	if left := a.sh("grep -r ann etc --exclude='*-' || true"); left != "" {
		t.Errorf("the first host has %s", left)
	}
	a.expect("bea", "1000:/bin/sh !")
	a.expect("db", "999:/bin/sh !")

	t.Log("a new user of that name is another one")
	a.sh("useradd -u 1005 ann")
	a.moveTo(b, "mail")
	b.expect("ann", "1005:/bin/sh !")
}

func TestTidyingUpAnEmptyHostDeletesNobodyElsewhere(t *testing.T) {
	a, b := newHost(t, addAnn, "mail"), newHost(t, "")
	a.moveTo(b, "mail")
	b.moveTo(a, "mail")
	b.sh("userdel ann")
	a.moveTo(b, "mail")
	b.expect("ann", a.user("ann"))
}

func TestATakenNumberOrRangeIsNotShared(t *testing.T) {
	old, busy := newHost(t, addAnn, "mail"), newHost(t, "useradd -u 1000 bert", "shop")
	r := old.moveTo(busy, "mail")
	busy.expect("ann", "20000:"+GuestShell+" $y$a$one mail")
	if ranges := busy.sh("cat etc/subuid"); ranges != "bert:100000:65536\nann:268435456:65536" || !slices.Equal(r.OtherRanges, []string{"ann"}) {
		t.Errorf("the ranges are those of %q, and the result is %+v", ranges, r)
	}
}

func TestAMergeIsUndoneOnlyIfNoServiceStays(t *testing.T) {
	old := newHost(t, addAnn+"useradd -u 1001 bob", "mail", "files")
	fresh := newHost(t, "")
	_, err := fresh.Merge(t.Context(), Offer{Table: old.export("")})
	fresh.must(err)
	before := fresh.sh(allFiles)
	old.sh(`useradd -u 1002 -G mail dave; userdel bob; usermod -p '$y$a$two' -G mail ann`)

	fresh.try("mail", old.export("mail"))
	fresh.try("files", old.export("files"))
	fresh.must(fresh.Undo(t.Context(), "mail"))
	fresh.expect("dave", "1002:/bin/sh ! mail")
	fresh.restart()
	fresh.must(fresh.Undo(t.Context(), "files"))
	if after := fresh.sh(allFiles); after != before {
		t.Errorf("the host had\n%s\nand has\n%s", before, after)
	}

	fresh.try("mail", old.export("mail"))
	fresh.try("files", old.export("files"))
	fresh.must(fresh.Keep(t.Context(), "files"))
	fresh.must(fresh.Undo(t.Context(), "mail"))
	fresh.expect("ann", "1000:/bin/bash $y$a$two mail")
	fresh.expect("bob", "")
}

func TestAChangeDuringATrialIsNotUndone(t *testing.T) {
	old, fresh := newHost(t, addAnn, "mail"), newHost(t, "")
	fresh.try("mail", old.export("mail"))
	fresh.sh(`usermod -p '$y$a$two' ann`)
	fresh.must(fresh.Undo(t.Context(), "mail"))
	fresh.expect("ann", "1000:/bin/bash $y$a$two docker mail sudo")
}

func TestTheNextWorkerCompletesAMergeThatWasInterrupted(t *testing.T) {
	old, busy := newHost(t, addAnn, "mail"), newHost(t, "mkdir -p passwd+/obstacle", "shop")
	if _, err := busy.Merge(t.Context(), Offer{Table: old.export("mail"), IsShared: true}); err == nil || strings.Contains(err.Error(), "$y$") {
		t.Fatalf("got %v", err)
	}
	busy.sh("rm -r etc/passwd+")
	busy.restart()
	if table := busy.export(""); len(table.Deleted) > 0 {
		t.Errorf("it takes accounts for deleted: %v", table.Deleted)
	}
	busy.expect("ann", "1000:"+GuestShell+" $y$a$one mail")
}

func TestLinesThatAreNotUnderstoodStay(t *testing.T) {
	old, fresh := newHost(t, addAnn, "mail"), newHost(t, `printf '# a comment\n\n+@staff::::::\nodd:line' >>passwd`)
	before := fresh.sh("cat etc/passwd")
	old.moveTo(fresh, "mail")
	if after := fresh.sh("cat etc/passwd"); !strings.HasPrefix(after, before+"\nann:") {
		t.Errorf("the file is\n%s", after)
	}
}

func TestATableCannotAddALineOrAnotherRoot(t *testing.T) {
	for _, u := range []User{
		{Name: "root", ID: 5}, {Name: "toor", ID: 0}, {Name: "wraps", ID: 1 << 32}, {Name: "-r", ID: 5}, {Name: "+", ID: 5}, {Name: "a,b", ID: 5},
		{Name: "a", ID: 5, Profile: Profile{Gecos: "x\nevil"}}, {Name: "a", ID: 5, Password: Password{Hash: "$y$secret:0"}},
		{Name: "a", ID: 5, Password: Password{Aging: "1:2"}},
	} {
		if err := (Table{Users: []User{u}}).Validate(); err == nil || strings.Contains(err.Error(), "secret") {
			t.Errorf("%+v: %v", u, err)
		}
	}
}

func TestAnOutlineTellsTheNumbersAndHasNoHash(t *testing.T) {
	old, busy := newHost(t, addAnn+`groupadd -p '$y$g$secret' club`, "mail"), newHost(t, "useradd -u 1000 bert", "shop")
	outline := old.export("mail").Outline()
	if text, _ := json.Marshal(outline); strings.Contains(string(text), "$y$") {
		t.Errorf("the outline is %s", text)
	}
	before := busy.sh(allFiles)
	expected, err := busy.Preview(t.Context(), Offer{Table: outline, IsShared: true})
	busy.must(err)
	if busy.sh(allFiles) != before {
		t.Error("a preview has changed the files")
	}
	if got := old.moveTo(busy, "mail"); !slices.Equal(got.Users, expected[0].Users) || !slices.Equal(got.Groups, expected[0].Groups) {
		t.Errorf("the preview was %+v, and the result is %+v", expected, got)
	}
}

func TestItemsDifferByASaltAndNeverByAPassword(t *testing.T) {
	ann := func(h *host) workerapi.LocalItem {
		all, err := h.Items(t.Context())
		h.must(err)
		return all[slices.IndexFunc(all, func(item workerapi.LocalItem) bool { return item.Name == "ann" })]
	}
	old, busy := newHost(t, addAnn, "mail"), newHost(t, "", "shop")
	old.moveTo(busy, "mail")
	first := ann(old)
	if first.Fate != workerapi.Unclaimed || ann(busy).Sum != first.Sum {
		t.Errorf("the hosts have %+v and %+v", first, ann(busy))
	}
	if old.sh(`usermod -p '$y$a$other' ann`); ann(old).Sum != first.Sum {
		t.Error("the sum depends on the password")
	}
	if old.sh(`usermod -p '$y$b$one' ann`); ann(old).Sum == first.Sum {
		t.Error("a new password has the same sum")
	}
	old.moveTo(busy, "files")
	if later := ann(busy); later.Sum != ann(old).Sum || !slices.Equal(later.Earlier, []string{first.Sum}) {
		t.Errorf("after %+v comes %+v", first, later)
	}
}

func TestAVersionIsTheTimeOfItsChange(t *testing.T) {
	h := newHost(t, addAnn+"useradd bob", "mail")
	h.sh(`usermod -p '$y$a$two' ann`)
	info, err := os.Stat(h.root + "/etc/shadow")
	h.must(err)
	h.must(h.Watch(t.Context()))
	h.must(h.Watch(t.Context()))
	h.sh(`usermod -p '$y$b$two' bob; touch -d tomorrow etc/shadow`)
	users := h.export("").Users
	ann := users[slices.IndexFunc(users, func(u User) bool { return u.Name == "ann" })]
	if got := time.Unix(0, ann.Password.Version); !got.Equal(info.ModTime()) {
		t.Errorf("the version is %s, and the change was at %s", got, info.ModTime())
	}
}
