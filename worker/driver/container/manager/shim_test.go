package manager

import (
	"strconv"
	"testing"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"
)

func TestWithoutDroverOnlyADumpThatChangesNothingSucceeds(t *testing.T) {
	for _, c := range []struct {
		kind          rpc.CriuReqType
		runsOn, works bool
	}{
		{rpc.CriuReqType_DUMP, true, true}, {rpc.CriuReqType_DUMP, false, false},
		{rpc.CriuReqType_PRE_DUMP, true, false}, {rpc.CriuReqType_RESTORE, false, false},
	} {
		ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { unix.Close(ends[0]); unix.Close(ends[1]) })
		b, err := (&rpc.CriuReq{Type: &c.kind, Opts: &rpc.CriuOpts{ImagesDirFd: new(int32(3)), LeaveRunning: &c.runsOn}}).MarshalVT()
		if err == nil {
			_, err = unix.Write(ends[0], b)
		}
		if err != nil {
			t.Fatal(err)
		}
		failed := serve(ShimDir(t.TempDir()), []string{"swrk", strconv.Itoa(ends[1])})
		var resp rpc.CriuResp
		b = make([]byte, 100)
		n, err := unix.Read(ends[0], b)
		if err == nil {
			err = resp.UnmarshalVT(b[:n])
		}
		if err != nil || resp.GetSuccess() != c.works || (failed == nil) != c.works {
			t.Errorf("%+v: success %t, %v, %v", c, resp.GetSuccess(), failed, err)
		}
	}
}
