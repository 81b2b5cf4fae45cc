package jobs

import (
	"os"
	"testing"
)

func TestAJobOfAtIsRelatedByItsCommandsAndCannotFollow(t *testing.T) {
	const head = "#!/bin/sh\n# atrun uid=0 gid=0\nOLDPWD=/var/lib/mail; export OLDPWD\ncd /root || {\n\t echo 'Execution directory inaccessible' >&2\n\t exit 1\n}\n"
	spool := t.TempDir()
	for name, text := range map[string]string{"a0000101c0ffee": head + "tar cf /tmp/db.tar /var/lib/db\n\n", ".SEQ": "1\n"} {
		if err := os.WriteFile(spool+"/"+name, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	all := atJobs(spool)
	if len(all) != 1 || all[0].CanFollow() || all[0].Name() != spool+"/a0000101c0ffee#tar" {
		t.Fatalf("%+v", all)
	}
	for dir, want := range map[string]Tie{"/var/lib/db": Related, "/var/lib/mail": None} {
		if tie, why := all[0].TieTo(Service{Name: "it", Dirs: []string{dir}}); tie != want {
			t.Errorf("with its data in %s the tie is %d: %s", dir, tie, why)
		}
	}
}

func TestOnlyAHostsOwnRunningScriptIsInTheWayOfAnother(t *testing.T) {
	const arriving = "#!/bin/sh\npg_dumpall\n"
	file := t.TempDir() + "/backup"
	j := Job{File: file, Command: file, Script: arriving}.Outline()
	for has, want := range map[string]bool{
		"#!/bin/sh\ntar c /home\n": true, arriving: false,
		"#!/bin/sh\n" + gateCommand("db") + "\npg_dump\n": false, "#!/bin/sh\n" + retiredScript + "pg_dump\n": false,
	} {
		if err := os.WriteFile(file, []byte(has), 0o700); err != nil {
			t.Fatal(err)
		}
		if got := j.MeetsOtherScript(); got != want {
			t.Errorf("%q: %t", has, got)
		}
	}
}
