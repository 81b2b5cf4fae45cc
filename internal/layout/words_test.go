package layout

import (
	"go/ast"
	"go/token"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// privateWords maps words that only drover has used in this sense to the field's own terms. The keys list a word's forms.
var privateWords = map[string]string{
	"seat seats seated unseat unseated": "placeholder",
	"usher ushers":                      "tracer, or subreaper",
	"standin":                           "CRIU shim, or seccomp interceptor",
	"lend lends lent lender loan loans": "acquire, pass, reserve or mount",
	"borrow borrows borrowed":           "acquire, pass, reserve or mount",
	"sitter":                            "probe responder",
	"company accompany mate mates":      "common volumes, or set members",
	"meeting rooms":                     "set barrier",
	"standing":                          "restart state",
	"stranger strangers":                "foreign, or unknown",
	"stray strays":                      "orphan",
	"door doors doorman":                "gateway",
	"tails":                             "translated connections",
	"passing":                           "transit",
	"outlet outlets":                    "log socket",
	"bar bars barred unbar":             "block starts",
	"cede ceded":                        "relinquish",
	"outlived":                          "superseded",
	"imported":                          "container",
	"hindrance hindrances":              "blocker",
	"lasting":                           "persistent",
	"fragile":                           "needs repair",
	"look looks looked looker":          "inspect, scan or poll",
	"judge judged judgement judgment":   "check",
	"remark remarks":                    "finding",
	"unseen":                            "hidden",
	"loose":                             "shared-memory files",
	"falling":                           "fallback",
	"patience":                          "timeout",
	"restless":                          "thread churn",
	"novice":                            "catching up",
	"speaker speakers":                  "instance",
	"dress dressed":                     "set attributes",
	"foresee foreseen outlook":          "dry run",
	"stance":                            "priority",
	"plug plugged unplug unplugged":     "output buffer",
	"mend mends mended":                 "fix",
}

// releasedWords lists, by folder, the names with such a word that a release has exported or stored. Do not add to it.
var releasedWords = map[string]string{
	"client":                          "Passing CutPassing",
	"cmd/drover":                      "Patience",
	"coordinator":                     "Passing CutPassing",
	"coordinator/api":                 "Outlived Passing CutPassing",
	"coordinator/consensus":           "Novice",
	"coordinator/drive":               "Mates Look Stray",
	"coordinator/life":                "Outlived",
	"coordinator/maintain":            "Hindrance ToLook",
	"coordinator/placement":           "Mates Passing",
	"coordinator/protect":             "Mend",
	"coordinator/record":              "Mates",
	"engine":                          "SharedCodeMend Seat Seated Lender Outlet Outlets",
	"engine/enginetest":               "Look",
	"engine/track":                    "NewFalling",
	"engine/track/inject":             "Borrow Stray CloseStray Usher",
	"internal/model/workload":         "Imported",
	"worker/api":                      "Cede Judge Mend Lends Lent Passing PassingQuery Patience",
	"worker/internal/agent":           "Cede Judge Passing",
	"worker/internal/container":       "Remarks Mates Mend",
	"worker/internal/doctor":          "Judge",
	"worker/internal/files/mirror":    "DressAt Looked Lend",
	"worker/internal/files/volumes":   "Mates",
	"worker/internal/network/routed":  "Tails",
	"worker/internal/session/cutover": "Patience Look",
	"worker/internal/session/hostmem": "Lend",
	"worker/internal/supervisor":      "Seat OpenSeat Unseat Unseated",
	"worker/internal/tree":            "Look LookAt",
	"worker/session/rules":            "Lend Look",
}

// ordinaryWords lists, by folder, the names that have such a word in its usual sense, as in "progress bar".
var ordinaryWords = map[string]string{
	"cmd/drover/internal/render": "progressBar",
	"internal/crypto/atrest":     "borrow",
	"views/web":                  "Bars bars phaseBar phaseBars roundBar roundBars pauseBar",
	"worker/internal/output":     "tails",
}

var wordOfName = regexp.MustCompile(`[A-Z]?[a-z]+`)

func TestNamesUseTheFieldsWords(t *testing.T) {
	instead := map[string]string{}
	for forms, term := range privateWords {
		for form := range strings.FieldsSeq(forms) {
			instead[form] = term
		}
	}
	compounds := strings.NewReplacer("tandIn", "tandin", "ookUp", "ookup")
	check := func(at token.Position, name string) {
		for _, word := range wordOfName.FindAllString(compounds.Replace(name), -1) {
			if term := instead[strings.ToLower(word)]; term != "" {
				t.Errorf("%s: %s has the word %q: say %s", at, name, word, term)
			}
		}
	}
	eachNode(t, shells(t), func(at token.Position, n ast.Node) {
		file := strings.TrimPrefix(at.Filename, "../../")
		if _, isFile := n.(*ast.File); isFile {
			check(at, file)
		}
		for _, name := range declared(n) {
			if dir := path.Dir(file); !slices.Contains(strings.Fields(releasedWords[dir]+" "+ordinaryWords[dir]), name.Name) {
				check(at, name.Name)
			}
		}
	})
}

// declared returns the names that a node declares.
func declared(n ast.Node) (names []*ast.Ident) {
	switch n := n.(type) {
	case *ast.FuncDecl:
		return []*ast.Ident{n.Name}
	case *ast.TypeSpec:
		return []*ast.Ident{n.Name}
	case *ast.ValueSpec:
		return n.Names
	case *ast.Field:
		return n.Names
	case *ast.AssignStmt:
		for _, left := range n.Lhs {
			if name, ok := left.(*ast.Ident); ok && n.Tok == token.DEFINE {
				names = append(names, name)
			}
		}
	}
	return names
}

// shells returns the files that exist only to keep the names of a release.
func shells(t *testing.T) (files []string) {
	t.Helper()
	each(t, func(dir, file string, _ *ast.File) {
		if name := path.Base(file); name == "forward.go" || strings.HasPrefix(name, "released") || below(dir, "worker/internal/released") {
			files = append(files, file)
		}
	})
	return files
}
