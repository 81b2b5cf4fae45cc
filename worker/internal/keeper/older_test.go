package keeper

import (
	"net"
	"os"
	"strings"
	"testing"

	"drover/engine"
	"drover/internal/compat/compattest"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

func TestTheFirstReleasesKeepersKnowWhatTheyAreAsked(t *testing.T) {
	compattest.First(t, "testdata/first.txt", request{}, watchBody{}, startBody{}, preDumpBody{}, dumpBody{}, restoreBody{}, treeBody{}, holdBody{})
}

// olderKeeper answers one call as a keeper of the first release. asked is the body of that call, "" if none came.
func olderKeeper(t *testing.T) (c *Client, asked <-chan string) {
	t.Helper()
	dir := Dir(t.TempDir())
	l, err := net.ListenUnix("unixpacket", &net.UnixAddr{Net: "unixpacket", Name: dir.socket()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	bodies := make(chan string, 1)
	go func() {
		defer close(bodies)
		conn, err := l.AcceptUnix()
		if err != nil {
			return
		}
		defer conn.Close()
		var r request
		if err := send(conn, greeting{Version: version, Workload: "w"}); err != nil {
			return
		}
		files, err := receive(conn, &r)
		osfile.CloseAll(files)
		if err == nil {
			bodies <- string(r.Body)
			_ = send(conn, answer{}) // who does not get it says so
		}
	}()
	return &Client{Dir: dir}, bodies
}

// A keeper lives as long as its tree: it may be of any release before the worker's.
func TestAnOlderKeeperIsNotAskedForWhatItDoesNotKnow(t *testing.T) {
	type body struct {
		Known string `json:"known"`
		New   string `json:"new,omitempty" since:"2"`
	}
	c, asked := olderKeeper(t)
	if err := c.call(t.Context(), opState, body{"a", "b"}, nil, nil); err != nil {
		t.Fatal(err)
	}
	if got := <-asked; got != `{"known":"a"}` {
		t.Errorf("it was asked %s", got)
	}
}

// It would lock the network and write images that a restore would misinterpret.
func TestAnOlderKeeperMakesNoDumpThatLeavesConnectionsAlone(t *testing.T) {
	images, err := os.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer images.Close()
	c, asked := olderKeeper(t)
	_, err = c.Dump(t.Context(), engine.DumpRequest{Images: images, Options: engine.Options{ClosedTCP: true}})
	if errs.KindOf(err) != errs.Unavailable || !strings.Contains(errs.NextOf(err), "move the service") {
		t.Errorf("got %v (next: %s)", err, errs.NextOf(err))
	}
	if got := <-asked; got != "" {
		t.Errorf("it was asked %s", got)
	}
}
