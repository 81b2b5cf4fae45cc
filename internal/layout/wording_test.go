package layout

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	// searching matches the functions that look for something in a text, which is their first argument.
	searching = regexp.MustCompile(`^strings\.(Contains|HasPrefix|HasSuffix|Cut|CutPrefix|CutSuffix|Index|LastIndex|EqualFold)$|\.(MatchString|Find(All)?String\w*)$`)
	// message matches an expression that is a text for people.
	message = regexp.MustCompile(`\.Error\(\)|NextOf\(|Sprint\(err\)|\.(Msg|Error|Detail|Mend|Text|Why|Note|Trouble|Unfit|Damage)$|^(why|fix|advice|mend|note|detail|message)$`)
)

// readsMessages lists the files that may search a message, with the reason. Files named previous.go or legacy.go may too:
// they read what earlier releases have sent or stored.
var readsMessages = map[string]string{
	// These read the messages of other programs and libraries.
	"cmd/drover/cmd_limit.go":                        "pflag",
	"cmd/drover-kube/internal/controller/act.go":     "Kubernetes, which quotes the manifest's policy",
	"cmd/drover-kube/internal/controller/copies.go":  "Kubernetes",
	"cmd/drover-kube/internal/controller/create.go":  "Kubernetes",
	"cmd/drover-kube/internal/controller/volumes.go": "Kubernetes, which quotes the manifest's policy",
	"internal/model/workload/end_advice.go":          "docker and podman",
	"transfer/link/client.go":                        "the SSH library",
	"worker/driver/container/docker/composefile.go":  "compose",
	"worker/driver/container/docker/links.go":        "docker",
	"worker/driver/container/docker/networks.go":     "docker",
	"worker/driver/container/docker/start.go":        "docker",
	"worker/repository/objects_access.go":            "the YAML library",

	// This reads source code.
	"internal/rpc/call/generate/main.go": "a directive in a comment",

	// These only change how a message is shown.
	"cmd/drover/internal/render/points.go":         "names a service only once",
	"coordinator/operation/recover.go":             "adds a flag to a command in an advice",
	"cmd/drover-kube/internal/pods/replacement.go": "names containers for services",
	"coordinator/status/reasons.go":                "splits a text from its advice at the arrow",
	"coordinator/health/decide_set_rows.go":        "names a service only once",
	"views/web/words.go":                           "sets a command in another font",
}

func TestNoCodeDecidesByTheWordingOfAMessage(t *testing.T) {
	used := map[string]bool{}
	eachNode(t, nil, func(at token.Position, n ast.Node) {
		if !readsMessage(n) {
			return
		}
		file := strings.TrimPrefix(filepath.ToSlash(at.Filename), "../../")
		used[file] = true
		if name := filepath.Base(file); name != "previous.go" && name != "legacy.go" && readsMessages[file] == "" {
			t.Errorf("%s:%d decides by the wording of a message: use an errs.Code, a type or a sentinel", file, at.Line)
		}
	})
	for file := range readsMessages {
		if !used[file] {
			t.Errorf("%s searches no message any more: remove it from readsMessages", file)
		}
	}
}

// readsMessage reports whether a node searches a message, or compares one with a literal text.
func readsMessage(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.CallExpr:
		return len(n.Args) > 0 && searching.MatchString(types.ExprString(n.Fun)) && message.MatchString(types.ExprString(n.Args[0]))
	case *ast.BinaryExpr:
		text, isLiteral := n.Y.(*ast.BasicLit)
		isText := isLiteral && text.Kind == token.STRING && text.Value != `""`
		return isText && (n.Op == token.EQL || n.Op == token.NEQ) && message.MatchString(types.ExprString(n.X))
	}
	return false
}
