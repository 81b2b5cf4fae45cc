package keeper

import (
	"fmt"
	"path/filepath"
	"testing"

	"golang.org/x/net/dns/dnsmessage"

	"drover/internal/durable"
)

func TestTheClusterAnswersOnlyForItsWorkloads(t *testing.T) {
	c := &clusterNames{File: filepath.Join(t.TempDir(), "names")}
	ask := func(name string, kind dnsmessage.Type) string {
		m := dnsmessage.Message{Questions: []dnsmessage.Question{{Name: dnsmessage.MustNewName(name), Type: kind, Class: dnsmessage.ClassINET}}}
		question, _ := m.Pack()
		if answer := c.answer(question); answer == nil || m.Unpack(answer) != nil {
			return "forwarded"
		}
		return fmt.Sprint(m.RCode, len(m.Answers))
	}
	if err := durable.Replace(c.File, []byte("10.88.0.1 db\nfd00::1 six\n")); err != nil {
		t.Fatal(err)
	}
	for _, q := range []struct {
		name string
		kind dnsmessage.Type
		want string
	}{
		{"db.", dnsmessage.TypeA, "RCodeSuccess 1"}, {"Db.Drover.Internal.", dnsmessage.TypeA, "RCodeSuccess 1"},
		{"db.", dnsmessage.TypeAAAA, "RCodeSuccess 0"}, {"six.", dnsmessage.TypeAAAA, "RCodeSuccess 1"},
		{"web.drover.internal.", dnsmessage.TypeA, "RCodeNameError 0"}, {"web.", dnsmessage.TypeA, "forwarded"}, {"db.example.", dnsmessage.TypeA, "forwarded"},
	} {
		if got := ask(q.name, q.kind); got != q.want {
			t.Errorf("%s %s: %s, want %s", q.name, q.kind, got, q.want)
		}
	}
	if err := durable.Replace(c.File, []byte("10.88.0.2 web\n")); err != nil || ask("web.", dnsmessage.TypeA) != "RCodeSuccess 1" {
		t.Errorf("a new workload is not found: %v", err)
	}
}
