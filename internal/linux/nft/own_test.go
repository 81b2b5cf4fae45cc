package nft

import (
	"runtime"
	"testing"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"
)

func TestAnOwnedTableOutlastsItsForgottenCloser(t *testing.T) {
	runtime.LockOSThread() // for good, because the thread leaves this network
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	if _, _, err := Own(&nftables.Table{Family: nftables.TableFamilyINet, Name: "forgotten"}); err != nil {
		t.Fatal(err)
	}
	for range 10 {
		collected := make(chan struct{})
		runtime.SetFinalizer(new([64]byte), func(*[64]byte) { close(collected) })
		runtime.GC()
		<-collected
	}
	if all, err := new(nftables.Conn).ListTables(); err != nil || len(all) != 1 {
		t.Errorf("%d tables are left: %v", len(all), err)
	}
}
