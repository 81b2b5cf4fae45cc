package layout

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"testing"
)

// knowKinds lists the code that may ask what kind a workload is.
var knowKinds = []string{
	"internal/model/workload", // it validates a spec, and derives the traits
	"worker/internal/driver",  // they are the kinds
}

// knowManagers lists the code that may ask which manager a container has.
var knowManagers = append([]string{
	"worker/internal/container",    // they are the managers
	"worker/container/released.go", // their released API
	"cmd/drover-kube",              // it has only pods
	"coordinator/internal/podrole", // it admits only pods
}, knowKinds...)

var (
	// kindTest matches the ways to ask what kind a workload is.
	kindTest = regexp.MustCompile(`[!=]= workload\.(Run|Adopt)$|\.IsContainer\(\)$|\.Imported$|\.Place\.Container$|\.Find\.(Unit|Container) [!=]= `)
	// managerTest matches the ways to ask whether a container is docker's, podman's or a pod's.
	managerTest = regexp.MustCompile(`[!=]= (workload\.(Docker|Podman|Kube)|"(docker|podman|kube)")$|\.Pod [!=]= nil$|\.PodContainer\(\)$`)
	// managerName matches the name of a manager, and the import of its package.
	managerName = regexp.MustCompile(`^workload\.(Docker|Podman|Kube)$|^"drover/worker/internal/container/(docker|dockerapi|podman|kube)"$`)
	// containerTest matches the trait that only says "is a container", also through a variable with the usual names.
	containerTest = regexp.MustCompile(`(\.Traits\(\)|^t|\btraits)\.Container$`)
	// containerDataTest matches the test whether there is a description of a container.
	containerDataTest = regexp.MustCompile(`\.Container [!=]= nil$`)
)

func TestOnlyDriversAskForAWorkloadsKind(t *testing.T) {
	for _, found := range matching(t, kindTest, knowKinds) {
		t.Errorf("%s: ask for a trait, or give the drivers a method", found)
	}
}

func TestNoGeneralCodeAsksForAContainersManager(t *testing.T) {
	// These tell the user who has started a process that is no workload. They name a manager, and do not branch on it.
	mayName := append(slices.Clone(knowManagers), "worker/internal/host/unmanaged", "worker/internal/supervisor/known.go")
	for _, found := range slices.Concat(matching(t, managerTest, knowManagers), matching(t, managerName, mayName)) {
		t.Errorf("%s: ask for a trait, or add what differs to container.Manager", found)
	}
}

func TestFewerThanFivePlacesAskWhetherAWorkloadIsAContainer(t *testing.T) {
	// These test the pointer because they go on to use the description.
	useData := append([]string{
		"coordinator/internal/protection/pointhosts.go", "worker/internal/doctor/checks.go", "worker/internal/doctor/files/source.go",
		"worker/internal/doctor/sets/bridges.go", "worker/internal/doctor/sets/sets.go",
		"coordinator/internal/protection/files_only.go", "worker/internal/snapshot/manifest_places.go",
	}, knowManagers...)
	if found := slices.Concat(matching(t, containerTest, knowManagers), matching(t, containerDataTest, useData)); len(found) >= 5 {
		t.Errorf("ask for the trait that names the reason in one of these: %q", found)
	}
}

// matching returns the places and texts of the product's expressions that match a pattern. A case of a switch counts as a
// comparison.
func matching(t *testing.T, pattern *regexp.Regexp, except []string) (found []string) {
	t.Helper()
	eachNode(t, except, func(at token.Position, n ast.Node) {
		var asked []ast.Expr
		switch n := n.(type) {
		case *ast.BinaryExpr, *ast.CallExpr, *ast.SelectorExpr:
			asked = []ast.Expr{n.(ast.Expr)}
		case *ast.ImportSpec:
			asked = []ast.Expr{n.Path}
		case *ast.CaseClause:
			for _, value := range n.List {
				asked = append(asked, &ast.BinaryExpr{X: ast.NewIdent("kind"), Op: token.EQL, Y: value})
			}
		}
		for _, e := range asked {
			if b, ok := e.(*ast.BinaryExpr); ok && (b.Op == token.LAND || b.Op == token.LOR) {
				continue // its operands are visited, and would count twice
			}
			if text := types.ExprString(e); pattern.MatchString(text) {
				found = append(found, at.String()+" has "+text)
			}
		}
	})
	return found
}
