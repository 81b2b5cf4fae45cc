package main

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"strings"
	"unicode/utf8"

	"drover/internal/errs"
)

// maxEnvFile limits an environment file. It exceeds the kernel's limit for a program's environment.
const maxEnvFile = 4 << 20

// environment merges the variables from file and then vars, each once. A variable without a value is taken from
// drover's own environment.
func (a *app) environment(file string, vars []string) ([]string, error) {
	var all []string
	if file != "" {
		text, err := a.envText(file)
		if err == nil {
			all, err = parseEnv(file, text)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, v := range vars {
		if !strings.Contains(v, "=") && v != "" {
			value, set := os.LookupEnv(v)
			if !set {
				return nil, errs.New(errs.Invalid, "run: --env %s: drover's own environment has no %s", v, v).WithNext("write --env %s=VALUE, or set it", v)
			}
			v += "=" + value
		}
		all = append(all, v)
	}
	return lastOfEach(all), nil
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
// "export" and quotes around a whole value are dropped, and nothing is expanded.
func parseEnv(file string, text []byte) (all []string, err error) {
	text = bytes.TrimPrefix(text, []byte("\ufeff"))
	if !utf8.Valid(text) || bytes.IndexByte(text, 0) >= 0 {
		return nil, errs.New(errs.Invalid, "the environment file %s is not UTF-8 text", file).WithNext("save it as UTF-8")
	}
	n := 0
	for line := range strings.Lines(string(text)) {
		n++
		line = strings.TrimSpace(line)
		if line == "" || line[0] == '#' || line[0] == ';' {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		key = strings.TrimSpace(strings.TrimPrefix(key, "export "))
		value = strings.TrimSpace(value)
		if !ok || key == "" || strings.ContainsAny(key, " \t\"'") {
			return nil, errs.New(errs.Invalid, "the environment file %s, line %d is not of the form KEY=value", file, n)
		}
		if value, ok = unquoted(value); !ok {
			return nil, errs.New(errs.Invalid, "the environment file %s, line %d: the quotes around the value of %s do not match", file, n, key).
				WithNext("a value and its quotes stand on one line, with nothing behind them")
		}
		all = append(all, key+"="+value)
	}
	return all, nil
}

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

// lastOfEach keeps the last setting of each variable, in order of first appearance.
func lastOfEach(all []string) (out []string) {
	at := map[string]int{}
	for _, v := range all {
		key, _, _ := strings.Cut(v, "=")
		if i, seen := at[key]; seen {
			out[i] = v
			continue
		}
		at[key] = len(out)
		out = append(out, v)
	}
	return out
}
