package local

import (
	"bytes"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestFilesThatAreSentAheadComeWholeAndReplaceNothing(t *testing.T) {
	old, fresh := twoHosts(t)
	old.write("/opt/app/lib/a", "theirs", "/opt/app/lib/b", "theirs", "/opt/app/data/c", "data", "/opt/other", "x")
	old.must(unix.Setxattr(old.root+"/opt/app/lib/b", "security.capability", mayBind, 0))
	old.run("web", "/opt/app")
	var stream bytes.Buffer
	old.must(old.SendAhead(t.Context(), "/opt/app", []string{old.root + "/opt/app/data"}, &stream))

	if err := fresh.ReceiveAhead(t.Context(), bytes.NewReader(stream.Bytes()[:stream.Len()-8])); err == nil || len(contentsOf(fresh.root)) > 0 {
		t.Fatalf("a stream that is cut short gives %v, and leaves %q", err, contentsOf(fresh.root))
	}
	for _, want := range []string{"theirs", "mine"} {
		fresh.must(fresh.ReceiveAhead(t.Context(), bytes.NewReader(stream.Bytes())))
		fresh.has("/opt/app/lib/a", want, "/opt/app/lib/b", "theirs", "/opt/app/data/c", missing, "/opt/other", missing)
		if _, err := unix.Getxattr(fresh.root+"/opt/app/lib/b", "security.capability", nil); err != nil {
			t.Errorf("the capability: %v", err)
		}
		fresh.write("/opt/app/lib/a", "mine")
		fresh.must(os.Remove(fresh.root + "/opt/app/lib/b"))
	}

	old.moveTo("web", fresh)
	fresh.has("/opt/app/lib/a", "theirs", "/opt/app/data/c", "data", "/opt/other", "x")
}

func TestNeitherAHostsIdentityNorALoginIsSentAhead(t *testing.T) {
	for at, want := range map[string]bool{
		"/etc/systemd/system/a.service": true, "/etc/systemd/system/a.service.d/b.conf": true, "/etc/default/a": true,
		"/etc/systemd/system/multi-user.target.wants/a.service": false, "/etc/systemd/system": false, "/etc": false, "/": false,
		"/etc/hostname": false, "/run/a": false, "/tmp/a": false, "/root/.ssh/authorized_keys": false, "/etc/sudoers.d/a": false,
	} {
		if mayGoAhead(at) != want {
			t.Errorf("MayGoAhead(%s) is not %t", at, want)
		}
	}
}
