package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"drover/internal/errs"
)

// ownerSocket is in a bed's folder. The dot keeps it apart from the hosts' folders.
const ownerSocket = "owner.sock"

// ListenAsOwner returns the listener at which DialOwner arrives, for what only the bed's owner can do. The caller closes
// it; its file goes with the bed.
func (b *Bed) ListenAsOwner() (net.Listener, error) {
	dir, err := os.Open(b.dir)
	if err != nil {
		return nil, errs.New(errs.Failed, "open the folder of bed %s: %w", b.ID, err)
	}
	defer dir.Close()
	l, err := net.ListenUnix("unix", &net.UnixAddr{Net: "unix", Name: ownerAddress(dir)})
	if err != nil {
		return nil, errs.New(errs.Failed, "listen in the folder of bed %s: %w", b.ID, err)
	}
	l.SetUnlinkOnClose(false) // by then the address means another folder, or none
	return l, nil
}

// DialOwner connects to the process that owns a bed. The bed's name may omit the owner's pid.
func DialOwner(ctx context.Context, bed string) (net.Conn, error) {
	l, err := find(bed)
	if err != nil {
		return nil, err
	}
	beds, err := bedsDir()
	if err != nil {
		return nil, err
	}
	dir, err := os.Open(filepath.Join(beds, l.ID))
	if err != nil {
		return nil, errs.New(errs.Unavailable, "open the folder of bed %s: %w", l.ID, err)
	}
	defer dir.Close()
	conn, err := new(net.Dialer).DialContext(ctx, "unix", ownerAddress(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errs.New(errs.Unavailable, "bed %s takes no requests: it is still being opened, or it belongs to a test", l.ID).
			WithNext("wait until `testbed cluster` or `testbed up` says that it is up")
	}
	if err != nil {
		return nil, errs.New(errs.Unavailable, "reach the owner of bed %s: %w", l.ID, err).WithNext("see whether it is still open: testbed list")
	}
	return conn, nil
}

// ownerAddress names the socket through its open folder, because a socket's address holds only 108 bytes.
func ownerAddress(dir *os.File) string {
	return fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), ownerSocket)
}
