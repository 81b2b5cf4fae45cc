package reason

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// constants returns the codes that codes.go declares, by the names of their constants.
func constants(t *testing.T) map[string]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), "codes.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	codes := map[string]string{}
	ast.Inspect(file, func(n ast.Node) bool {
		if v, ok := n.(*ast.ValueSpec); ok && v.Names[0].IsExported() && v.Names[0].Obj.Kind == ast.Con {
			codes[v.Names[0].Name], _ = strconv.Unquote(v.Values[0].(*ast.BasicLit).Value)
		}
		return true
	})
	return codes
}

func TestEveryCodeHasAMeaning(t *testing.T) {
	missing := map[string]bool{}
	for _, code := range constants(t) {
		missing[code] = true
	}
	for _, c := range Codes {
		if !missing[c.Code] {
			t.Errorf("%q stands twice in the table, or has no constant", c.Code)
		}
		delete(missing, c.Code)
		if !regexp.MustCompile(`^[a-z]+(-[a-z]+)*$`).MatchString(c.Code) {
			t.Errorf("%q is not lower-case words with hyphens", c.Code)
		}
		if !strings.HasSuffix(c.Meaning, ".") || strings.Contains(c.Meaning, ". ") {
			t.Errorf("%s does not mean one sentence: %q", c.Code, c.Meaning)
		}
	}
	for code := range missing {
		t.Errorf("%q is not in the table", code)
	}
}

// TestEveryCodeIsDecidedAndTested holds that each code is used, and that each package that uses one has a test that names it.
// For a part of the coordinator, the tests of whole coordinators also count.
func TestEveryCodeIsDecidedAndTested(t *testing.T) {
	used, tested := map[string]map[string]bool{}, map[string]bool{} // constants by package; "package constant"
	uses := regexp.MustCompile(`\breason\.([A-Z]\w*)`)
	codes := constants(t)
	err := filepath.WalkDir(filepath.Join("..", "..", ".."), func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && len(d.Name()) > 2 && (d.Name()[0] == '.' || d.Name() == "viewstest"): // which only shows them
			return filepath.SkipDir
		case filepath.Ext(path) != ".go":
			return nil
		}
		src, err := os.ReadFile(path)
		dir := filepath.Dir(path)
		for _, m := range uses.FindAllStringSubmatch(string(src), -1) {
			switch name := m[1]; {
			case codes[name] == "":
			case strings.HasSuffix(path, "_test.go"):
				tested[dir+" "+name] = true
			default:
				if used[name] == nil {
					used[name] = map[string]bool{}
				}
				used[name][dir] = true
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for name, code := range codes {
		if len(used[name]) == 0 {
			t.Errorf("nothing decides %s", code)
		}
		for dir := range used[name] {
			above, _, _ := strings.Cut(strings.TrimPrefix(dir, "../../../"), "/internal/")
			if strings.HasPrefix(above, "coordinator/") {
				above = "coordinator"
			}
			if !tested[dir+" "+name] && !tested["../../../"+above+" "+name] {
				t.Errorf("%s uses %s, and no test there names it", dir, code)
			}
		}
	}
}

func TestACodeSaysWhetherSomethingWaits(t *testing.T) {
	if !New(WaitsForHost, "").Waits() || New(HostSilent, "").Waits() {
		t.Error("only codes that begin with waits- are waits")
	}
}
