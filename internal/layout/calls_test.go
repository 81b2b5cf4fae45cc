package layout

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"testing"
)

var (
	// optionalCalls matches the released interfaces that have a few calls of an API, and the functions that assert them.
	optionalCalls = regexp.MustCompile(
		`api\.(Sites|SiteRecoverer|(Services|Disasters|Archive|Verifier|Discoverer|Networker|Router|RangeChecker|Execer)(Of)?)$`)
	// frozenAPI matches the released interfaces that lack the later calls.
	frozenAPI = regexp.MustCompile(`api\.(Coordinator|Worker)$`)
)

func TestNoWrapperCanHideACall(t *testing.T) {
	released := []string{"coordinator/api", "views/viewstest", "worker/agent"}
	eachNode(t, released, func(at token.Position, n ast.Node) {
		if e, ok := n.(*ast.SelectorExpr); ok && optionalCalls.MatchString(types.ExprString(e)) {
			t.Errorf("%s uses %s: use Calls, which has every call", at, types.ExprString(e))
		}
	})
	// The field Client.Coordinator is released. Client.Calls returns what it hides.
	eachNode(t, append(released, "client"), func(at token.Position, n ast.Node) {
		if s, ok := n.(*ast.StructType); ok {
			for _, f := range s.Fields.List {
				if f.Names == nil && frozenAPI.MatchString(types.ExprString(f.Type)) {
					t.Errorf("%s embeds %s, which hides the later calls: embed Calls", at, types.ExprString(f.Type))
				}
			}
		}
	})
}
