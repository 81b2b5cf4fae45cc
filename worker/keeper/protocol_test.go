package keeper

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// The file has every operation and field that a worker and a keeper exchange. No line of it may change or go. Add a line
// only if keepers that do not know it still do the right thing; see the package comment.
func TestTheProtocolIsFrozen(t *testing.T) {
	frozen, err := os.ReadFile("testdata/protocol.txt")
	if err != nil {
		t.Fatal(err)
	}
	want, got := strings.Split(strings.TrimSpace(string(frozen)), "\n"), describeProtocol(t)
	for _, line := range want {
		if !slices.Contains(got, line) {
			t.Errorf("gone, although running keepers have it: %s", line)
		}
	}
	for _, line := range got {
		if !slices.Contains(want, line) {
			t.Errorf("new, and unknown to running keepers: %s", line)
		}
	}
}

func describeProtocol(t *testing.T) []string {
	t.Helper()
	lines := []string{fmt.Sprint("version ", version)}
	source, err := parser.ParseFile(token.NewFileSet(), "protocol.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(source) {
		if c, is := node.(*ast.ValueSpec); is && strings.HasPrefix(c.Names[0].Name, "op") {
			lines = append(lines, "op "+c.Values[0].(*ast.BasicLit).Value)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(sentinels)) {
		lines = append(lines, "sentinel "+name)
	}
	messages := map[string]any{
		"greeting": greeting{}, "request": request{}, "answer": answer{}, "state": State{}, "features": engine.Features{},
		"watch": watchBody{}, "start": startBody{}, "dump": dumpBody{}, "restore": restoreBody{}, "tree": treeBody{},
		"hold": holdBody{}, "held": holdAnswer{},
	}
	for _, name := range slices.Sorted(maps.Keys(messages)) {
		lines = append(lines, describeFields(name, reflect.TypeOf(messages[name]))...)
	}
	return lines
}

// describeFields lists the JSON fields below path, each with its kind.
func describeFields(path string, typ reflect.Type) (lines []string) {
	switch {
	case typ == reflect.TypeFor[workload.Spec](): // it is sent only to a keeper that the same worker has just started
		return []string{path + " spec"}
	case typ.Kind() == reflect.Pointer:
		return describeFields(path, typ.Elem())
	case typ.Kind() == reflect.Slice:
		return describeFields(path+"[]", typ.Elem())
	case typ.Kind() != reflect.Struct || !strings.HasPrefix(typ.PkgPath(), "drover/"):
		return []string{path + " " + typ.Kind().String()}
	}
	for field := range typ.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" {
			name = field.Name
		}
		if name != "-" {
			lines = append(lines, describeFields(path+"."+name, field.Type)...)
		}
	}
	return lines
}

// keeperOfFormat serves a socket that greets with a format, and answers every request without an error.
func keeperOfFormat(t *testing.T, format int) *Client {
	t.Helper()
	dir := Dir(t.TempDir())
	l, err := net.ListenUnix("unixpacket", &net.UnixAddr{Net: "unixpacket", Name: dir.socket()})
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	t.Cleanup(func() { l.Close(); serving.Wait() })
	serving.Go(func() {
		for {
			c, err := l.AcceptUnix()
			if err != nil {
				return
			}
			_ = send(c, greeting{Version: version, Workload: "web", Format: format})
			if _, err := receive(c, &request{}); err == nil {
				_ = send(c, answer{})
			}
			c.Close()
		}
	})
	return &Client{Dir: dir}
}

func TestAnOldKeeperOnlyWatches(t *testing.T) {
	for format, isOld := range map[int]bool{0: true, 8: true, 9: false, 10: false} {
		c := keeperOfFormat(t, format)
		for op, refused := range map[string]bool{
			opStart: isOld, opDump: isOld, opFreeze: isOld, opRestore: isOld,
			opState: false, opWait: false, opWatch: false, opContinue: false, opHold: false, opCommit: false, opAbort: false, opQuit: false,
		} {
			err := c.call(context.Background(), op, nil, nil, nil)
			if (err != nil) != refused || refused && errs.NextOf(err) != "drover restart web" {
				t.Errorf("format %d, %s: got %v", format, op, err)
			}
		}
	}
}

func TestADumpIsRefusedBeforehandUnlessTheKeeperIsReplaced(t *testing.T) {
	old, run, adopted := keeperOfFormat(t, 8), workload.Spec{Name: "web", Kind: workload.Run}, workload.Spec{Name: "web", Kind: workload.Adopt}
	for what, c := range map[string]struct {
		keeper  *Client
		tree    Tree
		refused bool
	}{
		"started by drover":   {old, Tree{Spec: run, State: workload.Running}, true},
		"with held output":    {old, Tree{Spec: run, State: workload.Running, OutputHeld: true}, false},
		"adopted":             {old, Tree{Spec: adopted, State: workload.Running}, false},
		"adopted and stopped": {old, Tree{Spec: adopted, State: workload.Stopped}, true},
		"a keeper of 0.4.0":   {keeperOfFormat(t, 9), Tree{Spec: run, State: workload.Running}, false},
		"no keeper":           {&Client{Dir: Dir(t.TempDir())}, Tree{Spec: run, State: workload.Running}, false},
	} {
		if err := c.keeper.MayDump(t.Context(), c.tree); (err != nil) != c.refused {
			t.Errorf("%s: got %v", what, err)
		}
	}
}
