package jobs

import (
	"path"
	"slices"
	"strings"
)

// enclosed matches a quotation or a command substitution.
const enclosed = `"(\\.|[^"\\])*"|'[^']*'|\$\([^)]*\)|\x60[^\x60]*\x60`

var (
	enclosure = lazily(enclosed)
	shellWord = lazily(`(` + enclosed + `|[^\s"'\x60;|&()<>])+|[;|&\n]`)
)

// commands returns the arguments of each command that the job runs, without those in script files.
func (c Candidate) commands() (all [][]string) {
	if c.Unit == "" {
		return commandsIn(c.expand(c.Command, "~"))
	}
	for _, args := range c.Program.Commands {
		all = append(all, args)
		for _, arg := range args {
			all = append(all, commandsIn(arg)...)
		}
	}
	return all
}

// commandsIn splits a line as a shell does. It also returns the commands within arguments, such as that of `sh -c`.
func commandsIn(line string) (all [][]string) {
	var args []string
	for _, word := range shellWord().FindAllString(line, -1) {
		if slices.Contains([]string{";", "|", "&", "\n"}, word) {
			all, args = append(all, args), nil
			continue
		}
		args = append(args, enclosure().ReplaceAllStringFunc(word, func(part string) string {
			inner := strings.TrimPrefix(part[:len(part)-1], "$")[1:]
			all = append(all, commandsIn(inner)...)
			return inner
		}))
	}
	return append(all, args)
}

// valueOptions lists a program's options that take a value.
type valueOptions struct{ letters, names string }

var (
	execOptions = valueOptions{"euw", "config detach-keys dir env env-file index preserve-fd preserve-fds user workdir"}
	suOptions   = valueOptions{"cgGsuw", "command group session-command shell supp-group user whitelist-environment"}
	sudoOptions = valueOptions{"CDghpRrTtUu", "chdir chroot close-from command-timeout group host other-user prompt role type user"}
)

// parse returns the first argument that is neither an option nor its value, and the value of -u or --user before it.
func (o valueOptions) parse(args []string) (operand, user string) {
	for ; len(args) > 0; args = args[1:] {
		arg := args[0]
		if !strings.HasPrefix(arg, "-") {
			return arg, user
		}
		var name, value string
		var valueFollows bool
		if long, is := strings.CutPrefix(arg, "--"); is {
			name, value, _ = strings.Cut(long, "=")
			valueFollows = slices.Contains(strings.Fields(o.names), long)
		} else if i := strings.IndexAny(arg, o.letters); i >= 0 { // as in -itu NAME or -uNAME
			name, value, valueFollows = arg[i:i+1], arg[i+1:], i == len(arg)-1
		}
		if valueFollows && len(args) > 1 {
			value, args = args[1], args[1:]
		}
		if name == "u" || name == "user" {
			user = value
		}
	}
	return "", user
}

// switchesTo reports whether a command uses su, runuser or sudo to become a user.
func switchesTo(args []string, name string) bool {
	for i, arg := range args {
		var operand, user string
		switch path.Base(arg) {
		case "su", "runuser":
			operand, user = suOptions.parse(args[i+1:])
		case "sudo":
			_, user = sudoOptions.parse(args[i+1:])
		}
		if user == name || user == "" && operand == name {
			return true
		}
	}
	return false
}

// entered returns the name by which a command such as `docker exec` or `drover exec` enters a service, or "".
func entered(args []string, s Service) string {
	isDrover := false
	for i, arg := range args {
		isDrover = isDrover || path.Base(arg) == "drover"
		if arg != "exec" || i == 0 { // the shell has an exec too
			continue
		}
		if in, _ := execOptions.parse(args[i+1:]); in == s.Container || isDrover && in == s.Name {
			return in
		}
	}
	return ""
}
