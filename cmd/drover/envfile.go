package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"regexp"
	"strings"
	"unicode"

	"drover/cmd/drover/internal/definition"
	"drover/internal/errs"
	"drover/internal/text"
)

// maxEnvFile limits an environment file. It exceeds the kernel's limit for a program's environment.
const maxEnvFile = 4 << 20

// environment merges the variables from file and then vars, each once. A variable without a value is taken from
// drover's own environment.
func (a *app) environment(file string, vars []string) (all, warnings []string, err error) {
	if file != "" {
		text, err := a.envText(file)
		if err == nil {
			all, warnings, err = parseEnv(file, text)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	for _, v := range vars {
		if !strings.Contains(v, "=") && v != "" {
			value, set := os.LookupEnv(v)
			if !set {
				return nil, nil, errs.New(errs.Invalid, "--env %s: drover's own environment has no %s", v, v).WithNext("write --env %s=VALUE, or set it", v)
			}
			v += "=" + value
		}
		all = append(all, v)
	}
	return definition.LastOfEach(all), warnings, nil
}

func (a *app) envText(file string) ([]byte, error) {
	in := a.in
	if file != "-" {
		f, err := os.Open(file)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, errs.New(errs.NotFound, "there is no environment file %s", file)
		}
		if err != nil {
			return nil, errs.New(errs.Failed, "read the environment file: %w", err)
		}
		defer f.Close()
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(in, maxEnvFile+1))
	if err != nil {
		return nil, errs.New(errs.Failed, "read the environment file %s: %w", file, err)
	}
	if len(text) > maxEnvFile {
		return nil, errs.New(errs.Invalid, "the environment file %s is larger than %d MiB", file, maxEnvFile>>20)
	}
	return text, nil
}

// parseEnv reads KEY=value lines as systemd and container tools write them: empty lines and comments are skipped,
// "export" and quotes around a whole value are dropped, and nothing is expanded. The warnings are about what a shell
// would read differently. They quote no value, which may be a secret.
func parseEnv(file string, content []byte) (all, warnings []string, err error) {
	text, ok := text.Decode(content)
	if !ok {
		return nil, nil, errs.New(errs.Invalid, "the environment file %s is not UTF-8 text", file).WithNext("save it as UTF-8")
	}
	var hashed, curly []string
	n := 0
	for line := range strings.Lines(text) {
		n++
		line = strings.TrimSpace(strings.TrimPrefix(line, "\ufeff")) // joined files have several
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		key, written, ok := strings.Cut(line, "=")
		key = strings.TrimSpace(exported.ReplaceAllString(key, ""))
		if !ok || key == "" || strings.ContainsAny(key, "\"'") || strings.ContainsFunc(key, invisible) {
			return nil, nil, errs.New(errs.Invalid, "the environment file %s, line %d is not of the form KEY=value", file, n)
		}
		value, ok := unquoted(quotedThenComment.ReplaceAllString(strings.TrimSpace(written), "$1"))
		switch where := fmt.Sprintf("%.100s in line %d", key, n); {
		case !ok:
			return nil, nil, errs.New(errs.Invalid, "the environment file %s, line %d: the quotes around the value of %s do not match", file, n, key).
				WithNext("a value and its quotes stand on one line, with at most a # comment behind them")
		case value != strings.TrimSpace(written): // it is in quotes
		case trailingComment.MatchString(written):
			hashed = append(hashed, where)
		case inCurlyQuotes.MatchString(value):
			curly = append(curly, where)
		}
		all = append(all, key+"="+value)
	}
	warn := func(where []string, what string) {
		if len(where) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s (%s): %s", file, errs.List(where), what))
		}
	}
	warn(hashed, "the # and what follows are part of the value; put the value in quotes, and a comment behind them")
	warn(curly, `the typographic quotes are part of the value; write " or '`)
	if len(all) == 0 {
		warnings = append(warnings, file+" sets no variable")
	}
	return all, warnings, nil
}

var (
	exported          = regexp.MustCompile(`^export[ \t]+`)
	quotedThenComment = regexp.MustCompile(`^('[^']*'|"(?:[^"\\]|\\.)*")\s+#.*`)
	trailingComment   = regexp.MustCompile(`\s#`)
	inCurlyQuotes     = regexp.MustCompile(`^[“„‘].*[”“’]$`)
)

func invisible(r rune) bool { return unicode.IsSpace(r) || !unicode.IsGraphic(r) }

// inDoubleQuotes resolves the backslash escapes that are valid in double quotes.
var inDoubleQuotes = strings.NewReplacer(`\\`, `\`, `\"`, `"`, `\$`, `$`, "\\`", "`")

// unquoted returns a value without the quotes around it, if it has any; ok is false if they do not match.
func unquoted(value string) (_ string, ok bool) {
	if value == "" || value[0] != '"' && value[0] != '\'' {
		return value, true
	}
	if len(value) < 2 || value[len(value)-1] != value[0] {
		return "", false
	}
	inside := value[1 : len(value)-1]
	if value[0] == '"' {
		inside = inDoubleQuotes.Replace(inside)
	}
	return inside, true
}
