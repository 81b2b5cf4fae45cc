package criu

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/rpc"

	"drover/engine"
	"drover/internal/model/migration"
	"drover/testenv/testwait"
)

// saying is a shell script for an impostor that answers each message with the next of these.
func saying(t *testing.T, all ...*rpc.CriuResp) string {
	t.Helper()
	dir := t.TempDir()
	script := "cd " + dir + "\n"
	for i, resp := range all {
		b, err := resp.MarshalVT()
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, fmt.Sprint(i)), b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		script += fmt.Sprintf("dd bs=64k count=1 <&3 >/dev/null; dd bs=64k if=%d >&3\n", i) // a message is one read, or one write
	}
	return script + "exec sleep 1000"
}

func notify(script string) *rpc.CriuResp {
	return &rpc.CriuResp{Type: rpc.CriuReqType_NOTIFY.Enum(), Success: new(true), Notify: &rpc.CriuNotify{Script: new(script)}}
}

func TestATreeRunsOnBeforeCRIUHasEnded(t *testing.T) {
	for what, end := range map[string]func(*dump) error{
		"abort": func(d *dump) error { return d.abort(t.Context()) },
		"a checkpoint of what runs on": func(d *dump) error {
			if err := d.s.answer(true); err != nil { // as the hold does first
				return err
			}
			_, err := d.commit(t.Context())
			return err
		},
	} {
		t.Run(what, func(t *testing.T) {
			group := t.TempDir() // a file takes what the kernel would
			freeze := filepath.Join(group, "cgroup.freeze")
			if err := os.WriteFile(freeze, []byte("1"), 0o600); err != nil {
				t.Fatal(err)
			}
			d := &dump{engine: New(Config{}), tree: engine.Tree{Cgroup: group}, final: migration.Running}
			d.handover = d.engine.newHandover(d.tree)
			d.s = impostor(t, saying(t, &rpc.CriuResp{Type: rpc.CriuReqType_DUMP.Enum(), Success: new(what != "abort")}))
			ended := make(chan error, 1)
			go func() { ended <- end(d) }()
			testwait.Until(t, "it is thawed", func() bool { b, _ := os.ReadFile(freeze); return string(b) == "0" })
			if d.s.ended() {
				t.Error("it was thawed when CRIU had ended")
			}
			if err := <-ended; err != nil {
				t.Error(err)
			}
		})
	}
}

// What is sent of a frozen tree may take longer than CRIU may stand still, which has nothing more to do then.
func TestTheFreezesWorkMayGoOnWhenCRIUHasFinished(t *testing.T) {
	d := &dump{engine: New(Config{}), s: impostor(t, saying(t, notify("query-ext-files"), notify("post-dump")))}
	d.handover = d.engine.newHandover(d.tree)
	moving, cancel := untilStalled(t.Context(), time.Second, func() uint64 { return 0 })
	defer cancel()
	err := d.toHold(t.Context(), moving, &rpc.CriuOpts{ImagesDirFd: new(int32(-1))}, engine.DumpRequest{AtFreeze: func(ctx context.Context) error {
		<-moving.Done()
		return ctx.Err()
	}})
	if err != nil {
		t.Error(err)
	}
}
