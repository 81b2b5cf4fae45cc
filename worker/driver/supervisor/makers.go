package supervisor

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/worker/driver/container/manager"
)

// A service that runs `docker run --name db` makes a new container at each start. Nothing that drover does to the old one
// prevents that, so such a container is refused.

// makerOf refuses a container that a service of this host, other than its own unit, would create anew.
func makerOf(ctx context.Context, managerName, name, own string) ([]manager.Finding, error) {
	if !Booted() || !ManagerOf(managerName).HasCommand {
		return nil, nil
	}
	c, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	loaded, err := c.ListUnitsByPatternsContext(ctx, nil, []string{"*.service"})
	if err != nil {
		return nil, err
	}
	for _, s := range loaded {
		if s.Name == own || !creates(unitText(s.Name), managerName, name) {
			continue
		}
		u, err := inspectUnit(ctx, c, s.Name)
		if err != nil {
			return nil, err
		}
		if u.main != 0 && u.restart != "no" || len(u.triggers) > 0 || u.boots(ctx, c) {
			return []manager.Finding{finding(true, "disable and stop that unit, and run the container with --detach --restart always",
				"unit %s creates a container %s at each start, which would be a second copy after a move or a recovery", s.Name, name)}, nil
		}
	}
	return nil, nil
}

// unitText returns the commands of a service that an administrator has written, and the scripts that they name. Its
// specifiers and the variables that it sets are replaced.
func unitText(unit string) string {
	stem := strings.TrimSuffix(unit, ".service")
	prefix, instance, _ := strings.Cut(stem, "@")
	var text string
	for _, dir := range []string{units, "/run/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system"} {
		for _, name := range []string{unit, prefix + "@.service"} {
			for _, file := range withDropIns(filepath.Join(dir, name)) {
				text += headOf(file, "") + "\n"
			}
		}
	}
	text = strings.NewReplacer("\\\n", " ", "%n", unit, "%N", stem, "%p", prefix, "%i", instance, "%I", instance).Replace(text)
	all := text
	for line := range strings.Lines(text) {
		if key, command, _ := strings.Cut(line, "="); strings.HasPrefix(key, "ExecStart") {
			for _, word := range wordsOf(command) {
				if word = strings.TrimLeft(word, "-@+!:"); filepath.IsAbs(word) {
					all += strings.ReplaceAll(headOf(word, "#!"), "\\\n", " ") + "\n"
				}
			}
		}
	}
	return all
}

// headOf returns the first 64 KiB of a regular file if they start with prefix, and "" otherwise.
func headOf(path, prefix string) string {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ""
	}
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer f.Close()
	b, _ := io.ReadAll(io.LimitReader(f, 64<<10)) // what was read will do
	if !bytes.HasPrefix(b, []byte(prefix)) {
		return ""
	}
	return string(b)
}

func wordsOf(line string) []string {
	return strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" \t\n\"';=", r) })
}

// creates reports whether text, a unit file or a script, has a line like `MANAGER run --name NAME` or `MANAGER create
// --name NAME`. The name may also be given by a variable that text sets.
func creates(text, manager, name string) bool {
	names := []string{name}
	for line := range strings.Lines(text) {
		words := wordsOf(line)
		for i, word := range words {
			if i > 0 && word == name && strings.Contains(line, words[i-1]+"=") {
				names = append(names, "$"+words[i-1], "${"+words[i-1]+"}")
			}
		}
	}
	for line := range strings.Lines(text) {
		words := wordsOf(line)
		called := slices.IndexFunc(words, func(w string) bool { return filepath.Base(w) == manager })
		named := slices.Index(words, "--name")
		if called >= 0 && named > called && named+1 < len(words) && slices.Contains(names, words[named+1]) && !strings.HasPrefix(words[0], "#") &&
			slices.ContainsFunc(words[called:named], func(w string) bool { return w == "run" || w == "create" }) {
			return true
		}
	}
	return false
}
