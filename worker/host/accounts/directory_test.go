package accounts

import "testing"

func TestNoAccountHidesOneOfADirectoryService(t *testing.T) {
	old := newHost(t, "useradd ann; useradd bob", "web")
	fresh := newHost(t, `echo 'passwd: files [NOTFOUND=continue] sss # ours' >nsswitch.conf; mkdir -p ../usr/bin
		printf '#!/bin/sh\n[ $3 = ann ] || exit 2\n' >../usr/bin/getent; chmod +x ../usr/bin/getent`)
	result := old.moveTo(fresh, "web")
	if got := fresh.sh("cut -d: -f1 etc/passwd | grep -x -e ann -e bob"); got != "bob" || len(result.Own) != 1 {
		t.Errorf("the host's files have %q; it keeps its own %q", got, result.Own)
	}
}
