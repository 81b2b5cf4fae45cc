package compose

import (
	"cmp"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"

	"drover/worker/host/mounts"
)

// Call is one call of compose.
type Call struct {
	Name, Dir, File string // what selects the project; File is the first --file
	Verb            string
	Args            []string
}

// IsFor reports whether the call is for the project of a service.
func (c Call) IsFor(s Service) bool {
	same := func(a, b string) bool { return a == b || mounts.Resolve(a) == mounts.Resolve(b) }
	switch {
	case s.Project == "":
		return false
	case c.Name != "":
		return c.Name == s.Project
	case c.File != "":
		return slices.ContainsFunc(s.Files, func(file string) bool { return same(file, c.File) })
	}
	return same(c.Dir, s.Dir)
}

// Starts reports whether the call starts services.
func (c Call) Starts() bool { return c.Verb == "up" || c.Verb == "start" }

// Stays reports whether the call lasts as long as the project runs.
func (c Call) Stays() bool {
	return c.Verb == "logs" || c.Verb == "wait" || c.Verb == "up" && !slices.ContainsFunc(c.Args, func(arg string) bool {
		return slices.Contains([]string{"--detach", "--wait", "--no-start"}, arg) || strings.HasPrefix(arg, "-d")
	})
}

// Shell follows commands as far as is needed to find the calls of compose: it knows quotes, variables, cd and scripts.
type Shell struct {
	Dir       string
	Variables []string                 // as NAME=VALUE; the last one counts
	Script    func(path string) string // returns the text of a shell script, or ""
	depth     int
}

// ownDirectory matches the usual ways in which a script names its own directory.
var ownDirectory = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(\$\( ?cd (-- )?"?)?\$\( ?dirname [^\n)]*\$\{?(0|BASH_SOURCE)[^\n)]*\)("?\))?("? *&& *pwd( -P)? ?\))?|\$\{0%/\*\}`)
})

// Text returns the calls in the text of a script.
func (sh Shell) Text(text string) (all []Call) {
	const deepest = 4
	if sh.depth++; sh.depth > deepest {
		return nil
	}
	for _, words := range split(strings.ReplaceAll(text, "\\\n", " ")) {
		all = append(all, sh.run(words)...)
	}
	return all
}

// Command returns the calls that one command makes.
func (sh Shell) Command(words []string) []Call { return sh.run(words) }

func (sh *Shell) value(name string) string {
	name, fallback, _ := strings.Cut(name, ":-")
	for _, v := range slices.Backward(sh.Variables) {
		if value, is := strings.CutPrefix(v, name+"="); is {
			return value
		}
	}
	return fallback
}

func (sh *Shell) abs(at string) string {
	if rest, is := strings.CutPrefix(at, "~/"); is {
		return path.Join(sh.value("HOME"), rest)
	}
	if path.IsAbs(at) {
		return path.Clean(at)
	}
	return path.Join("/", sh.Dir, at)
}

// expand replaces the variables that are known.
func (sh *Shell) expand(raw []string) (words []string) {
	for _, word := range raw {
		value := os.Expand(word, func(name string) string { return cmp.Or(sh.value(name), "$"+name) })
		if strings.HasPrefix(word, "$") && strings.Contains(value, "compose") { // such as COMPOSE="docker compose"
			words = append(words, strings.Fields(value)...)
		} else {
			words = append(words, value)
		}
	}
	return words
}

// run skips words that it does not know, such as sudo, flock or then.
func (sh *Shell) run(raw []string) []Call {
	words := sh.expand(raw)
	for i, word := range words {
		switch rest, name := words[i+1:], path.Base(word); {
		case word == "echo" || word == "printf":
			return nil
		case strings.Contains(word, "=") && word[0] != '-':
			sh.Variables = append(slices.Clip(sh.Variables), word)
		case len(rest) > 0 && (word == "cd" || word == "pushd"):
			sh.Dir = sh.abs(rest[0])
			return nil
		case len(rest) > 0 && slices.Contains([]string{"-c", "-ec", "-lc"}, word) && strings.Contains(rest[0], " "):
			return sh.Text(rest[0])
		case name == "docker-compose", word == "compose" && i > 0 && path.Base(words[i-1]) == "docker":
			return sh.call(rest)
		case strings.Contains(word, "/") || path.Ext(word) == ".sh":
			if text := sh.Script(sh.abs(word)); text != "" {
				return sh.Text(ownDirectory().ReplaceAllLiteralString(text, path.Dir(sh.abs(word))))
			}
		}
	}
	return nil
}

// call reads the arguments of compose.
func (sh *Shell) call(args []string) []Call {
	withValue := []string{"-f", "--file", "-p", "--project-name", "--project-directory", "--env-file", "--profile", "--ansi", "--progress", "--parallel"}
	flags := map[string]string{}
	for ; len(args) > 0 && strings.HasPrefix(args[0], "-"); args = args[1:] {
		flag, value, has := strings.Cut(args[0], "=")
		if !has && len(args) > 1 && slices.Contains(withValue, flag) {
			value, args = args[1], args[1:]
		}
		flags[flag] = cmp.Or(flags[flag], value)
	}
	if len(args) == 0 {
		return nil
	}
	c := Call{Name: cmp.Or(flags["-p"], flags["--project-name"], sh.value("COMPOSE_PROJECT_NAME")), Dir: sh.abs(flags["--project-directory"]), Verb: args[0], Args: args[1:]}
	listed, _, _ := strings.Cut(sh.value("COMPOSE_FILE"), ":")
	if file := cmp.Or(flags["-f"], flags["--file"], listed); file != "" {
		c.File = sh.abs(file)
	}
	return []Call{c}
}

// split returns the words of each command in a script, without quotes and comments.
func split(text string) (commands [][]string) {
	var words []string
	var word []rune
	var until rune // what ends the present quote or comment
	for _, r := range text + "\n" {
		ends := strings.ContainsRune("\n;&|()`", r)
		switch {
		case until == '\n' && r != '\n':
		case until != 0 && r != until && r != '\n':
			word = append(word, r)
		case r == '"' || r == '\'':
			until ^= r
		case r == '#' && len(word) == 0:
			until = '\n'
		case !ends && !unicode.IsSpace(r):
			word = append(word, r)
		default:
			if until = 0; len(word) > 0 {
				words, word = append(words, string(word)), nil
			}
			if ends && len(words) > 0 {
				commands, words = append(commands, words), nil
			}
		}
	}
	return commands
}
