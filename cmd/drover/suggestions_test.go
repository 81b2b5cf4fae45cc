package main

// This file finds the drover commands that the product's messages suggest. advice_test.go types them.

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
)

// filled stands in a message for what the program fills in.
const filled = "§"

// message is a string of the product's source.
type message struct {
	at     token.Position
	text   string
	advice bool // it is the next step of an error or a reason
}

// messages returns the strings that name drover or a flag in all packages of the product. It leaves out the help, whose examples
// have a test of their own.
func messages(t *testing.T) []message {
	t.Helper()
	all, err := readMessages()
	if err != nil {
		t.Fatal(err)
	}
	return all
}

var readMessages = sync.OnceValues(func() (all []message, err error) {
	files := token.NewFileSet()
	err = filepath.WalkDir(filepath.Join("..", ".."), func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (slices.Contains([]string{"testenv", "testdata", "viewstest"}, d.Name()) || len(d.Name()) > 2 && d.Name()[0] == '.'):
			return filepath.SkipDir
		case filepath.Ext(path) == ".html", d.Name() == "rules.yaml":
			text, err := os.ReadFile(path)
			all = append(all, linesOf(path, string(text))...)
			return err
		case filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err == nil {
			all = append(all, messagesOf(files, file)...)
		}
		return err
	})
	return all, err
})

var action, markup = regexp.MustCompile(`{{.*?}}`), regexp.MustCompile(`<.*?>|"|^\s*#.*`)

// linesOf returns the lines of a template as messages.
func linesOf(path, text string) (all []message) {
	for i, line := range strings.Split(text, "\n") {
		line = markup.ReplaceAllString(action.ReplaceAllString(line, filled), "`")
		all = append(all, message{at: token.Position{Filename: path, Line: i + 1}, text: line})
	}
	return all
}

func messagesOf(files *token.FileSet, file *ast.File) (all []message) {
	ast.PreorderStack(file, nil, func(n ast.Node, around []ast.Node) bool {
		switch n.(type) {
		case *ast.BasicLit, *ast.BinaryExpr:
			text := textOf(n.(ast.Expr))
			if !strings.Contains(text, "drover ") && !strings.Contains(text, "--") {
				return true
			}
			if !slices.ContainsFunc(around, isHelp) {
				all = append(all, message{files.Position(n.Pos()), text, isAdvice(n, around)})
			}
			return false
		}
		return true
	})
	return all
}

var formatVerb = regexp.MustCompile(`%(\[\d+\])?[.\d]*[a-z]`)

// textOf returns the text of a string, or of a sum of strings.
func textOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil {
			return formatVerb.ReplaceAllString(text, filled)
		}
	case *ast.BinaryExpr:
		if e.Op == token.ADD {
			return textOf(e.X) + textOf(e.Y)
		}
	}
	return filled
}

// nameOf returns the name of the function that n calls, of the field that it sets, or of the type that it builds.
func nameOf(n ast.Node) string {
	switch n := n.(type) {
	case *ast.Ident:
		return n.Name
	case *ast.SelectorExpr:
		return n.Sel.Name
	case *ast.CallExpr:
		return nameOf(n.Fun)
	case *ast.KeyValueExpr:
		return nameOf(n.Key)
	case *ast.AssignStmt:
		return nameOf(n.Lhs[0])
	case *ast.ValueSpec:
		return n.Names[0].Name
	case *ast.CompositeLit:
		return nameOf(n.Type)
	}
	return ""
}

var helpNames = regexp.MustCompile(`^(page|root(Long|Example)|\w+Usage|\w*Var|gauge|By)$`)

func isHelp(n ast.Node) bool {
	_, field := n.(*ast.Field) // its tag describes a key of a configuration
	return field || helpNames.MatchString(nameOf(n))
}

// isAdvice reports whether n is, or is part of, the next step of an error or a reason.
func isAdvice(n ast.Node, around []ast.Node) bool {
	return slices.ContainsFunc(around, func(outer ast.Node) bool {
		switch outer := outer.(type) {
		case *ast.CallExpr:
			return n.Pos() > outer.Lparen && slices.Contains([]string{"WithNext", "WithCommand"}, nameOf(outer))
		case *ast.KeyValueExpr, *ast.AssignStmt:
			return slices.Contains([]string{"Next", "Command", "next"}, nameOf(outer))
		}
		return false
	})
}

var (
	// afterDrover matches what follows "drover" in a sentence, up to the next punctuation mark.
	afterDrover = regexp.MustCompile("(^|[ (`\n])drover ([^`;,()\n]*?)(?:[`;,()\n]|[:.] |[:.]?$|  )")
	// clause matches a text after which a clause begins.
	clause = regexp.MustCompile("(^|[:;,] |[(`]| or | then )$")
	// told matches the words after a command that a message reports on, and does not suggest.
	told = regexp.MustCompile(`^ ?(has replaced|printed|prints|wrote|is started)\b`)
	// operand matches an argument: a value of the program's, a placeholder in capitals, a keyword, a code or hours.
	operand = regexp.MustCompile(filled + `|^([a-z]+/)?[A-Z]+$|=|^(none|anywhere|older-point-damaged|offsite-damaged|\d+h)$`)
)

// suggestion is a command that a message names.
type suggestion struct {
	cmd   *cobra.Command // the root if the word after "drover" is no verb
	words []string       // after the verb
	prose string         // what follows
	leads bool           // it begins its clause
}

// suggestions returns the commands in a text. A command ends before the first word of prose.
func suggestions(root *cobra.Command, text string) (all []suggestion) {
	for {
		m := afterDrover.FindStringSubmatchIndex(text)
		if m == nil {
			return all
		}
		if strings.HasSuffix(strings.TrimSuffix(text[:m[4]], "drover "), "kubectl ") { // the plugin's verb
			text = text[m[4]:]
			continue
		}
		s, words := suggestion{cmd: root, leads: clause.MatchString(text[:m[3]])}, strings.Fields(text[m[4]:m[5]])
		for len(words) > 0 {
			i := slices.IndexFunc(s.cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == words[0] })
			if i < 0 {
				break
			}
			s.cmd, words = s.cmd.Commands()[i], words[1:]
		}
		n := s.length(words)
		s.words, s.prose = words[:n], strings.Join(words[n:], " ")
		if n > 0 || !told.MatchString(cmp.Or(s.prose, strings.TrimPrefix(text[m[5]:], "`"))) {
			all = append(all, s)
		}
		text = text[m[4]:]
	}
}

// length returns how many of the words after the verb belong to the command.
func (s suggestion) length(words []string) (n int) {
	for ; n < len(words); n++ {
		name, isFlag := strings.CutPrefix(words[n], "--")
		switch flag := s.cmd.Flag(name); {
		case words[n] == "--":
			return len(words)
		case isFlag && flag != nil && flag.NoOptDefVal == "":
			n = min(n+1, len(words)-1)
		case n == 0 && slices.Contains(strings.Split(strings.TrimPrefix(s.cmd.Use, s.cmd.Name()+" "), "|"), words[n]): // one of its fixed words
		case !strings.HasPrefix(words[n], "-") && !operand.MatchString(words[n]):
			return n
		}
	}
	return n
}
