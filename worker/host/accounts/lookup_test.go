package accounts

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/internal/errs"
)

func TestNamesAreResolvedInTheWorkloadsRoot(t *testing.T) {
	root := t.TempDir()
	if err := errors.Join(os.Mkdir(root+"/etc", 0o755), os.Symlink("/etc/groups", root+"/etc/group"),
		os.WriteFile(root+"/etc/passwd", []byte("postgres:x:105:108::/var/lib/postgresql:/bin/sh\ntorn:x\n"), 0o644),
		os.WriteFile(root+"/etc/groups", []byte("ssl-cert:x:104:www,postgres\npostgres:x:108:\nstaff:x:50:\ntorn:x::postgres\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	env := []string{"HOME=/var/lib/postgresql", "USER=postgres", "LOGNAME=postgres"}
	for who, want := range map[string]TreeAccount{
		"postgres":       {UID: 105, GID: 108, Groups: []int{104, 108}, Env: env},
		"postgres:staff": {UID: 105, GID: 50, Env: env},
		"postgres:7":     {UID: 105, GID: 7, Env: env},
		"999:staff":      {UID: 999, GID: 50},
	} {
		got, err := ResolveUser(t.Context(), root, who)
		if d := cmp.Diff(want, got); d != "" || err != nil || !IsNamed(who) {
			t.Errorf("%s: %v %s", who, err, d)
		}
	}
	for who, want := range map[string]errs.Kind{
		"root": errs.NotFound, "postgres:root": errs.NotFound, "torn": errs.NotFound, "1:torn": errs.NotFound,
		"postgres:": errs.Invalid, ":staff": errs.Invalid,
	} {
		if got, err := ResolveUser(t.Context(), root, who); err == nil || errs.KindOf(err) != want {
			t.Errorf("%s: %+v, %v", who, got, err)
		}
	}
	if slices.ContainsFunc([]string{"", "0", "33:33", "33:"}, IsNamed) {
		t.Error("numbers are taken for names")
	}
}

func TestTheHostsNameServiceIsAsked(t *testing.T) {
	dir := t.TempDir()
	const getent = `#!/bin/sh
case "$2 $3" in
"passwd ldap-ada") echo 'ldap-ada:*:70001:70000::/home/ada:/bin/sh' ;;
"initgroups ldap-ada") echo 'ldap-ada     70005' ;;
*) exit 2 ;;
esac`
	if err := os.WriteFile(filepath.Join(dir, "getent"), []byte(getent), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	if a, err := ResolveUser(t.Context(), "/", "ldap-ada"); err != nil || a.IDs() != "70001:70000" || !slices.Equal(a.Groups, []int{70000, 70005}) {
		t.Errorf("%+v, %v", a, err)
	}
	if _, err := ResolveUser(t.Context(), dir, "ldap-ada"); err == nil {
		t.Error("a private root has the host's users")
	}
}
