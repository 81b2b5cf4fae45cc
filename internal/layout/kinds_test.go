package layout

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"testing"
)

// kindTest matches the ways to ask what kind a workload is.
var kindTest = regexp.MustCompile(`[!=]= workload\.(Run|Adopt|Podman)$|\.IsContainer\(\)$|\.Place\.Container$|\.Find\.(Unit|Container) [!=]= `)

func TestOnlyDriversAskForAWorkloadsKind(t *testing.T) {
	may := []string{
		"internal/model/workload", // it validates a spec, and derives the traits
		"worker/internal/driver",  // they are the kinds, and the managers that those need
	}
	eachNode(t, may, func(at token.Position, n ast.Node) {
		var asked []ast.Expr
		switch n := n.(type) {
		case *ast.BinaryExpr, *ast.CallExpr, *ast.SelectorExpr:
			asked = []ast.Expr{n.(ast.Expr)}
		case *ast.CaseClause:
			for _, value := range n.List {
				asked = append(asked, &ast.BinaryExpr{X: ast.NewIdent("kind"), Op: token.EQL, Y: value})
			}
		}
		for _, e := range asked {
			if text := types.ExprString(e); kindTest.MatchString(text) {
				t.Errorf("%s has %s: ask for a trait, or give the drivers a method", at, text)
			}
		}
	})
}
