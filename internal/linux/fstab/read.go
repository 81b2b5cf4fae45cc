package fstab

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/coreos/go-systemd/v22/unit"

	"drover/internal/errs"
)

// parsed holds the last result of readFstab, which saves a process for each check.
var parsed struct {
	sync.Mutex
	file    string
	text    []byte
	entries []entry
}

// readFstab has findmnt(8) parse the file, so that it is read as mount(8) reads it.
func readFstab(file string) ([]entry, error) {
	text, err := os.ReadFile(file)
	if err != nil || !hasEntries(text) {
		return nil, errs.WrapAs(errs.Failed, errs.Except(err, os.ErrNotExist), "read which file systems this host mounts")
	}
	parsed.Lock()
	defer parsed.Unlock()
	if parsed.file == file && bytes.Equal(parsed.text, text) {
		return parsed.entries, nil
	}
	var answer struct {
		Filesystems []struct{ Source, Target, Options string }
	}
	cmd := exec.Command("findmnt", "--fstab", "--tab-file", file, "--list", "--json", "--output", "SOURCE,TARGET,OPTIONS") //nolint:noctx // it reads one local file
	out, err := cmd.Output()
	if len(out) > 0 {
		err = json.Unmarshal(out, &answer)
	} else if cmd.ProcessState != nil && cmd.ProcessState.ExitCode() == 1 { // no line is valid
		err = nil
	}
	if err != nil {
		return nil, errs.New(errs.Failed, "read %s with findmnt: %w", file, err).WithNext("install util-linux, or correct that file")
	}
	var all []entry
	for _, fs := range answer.Filesystems {
		all = append(all, newEntry(file, fs.Source, fs.Target, fs.Options))
	}
	parsed.file = file
	parsed.text = text
	parsed.entries = all
	return all, nil
}

func hasEntries(fstab []byte) bool {
	for line := range strings.Lines(string(fstab)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			return true
		}
	}
	return false
}

// Directories of units (systemd.unit(5)). Packages bring mount units that most hosts never use, so those in
// packagedUnits count only if the administrator has enabled them.
const (
	localUnits    = "/etc/systemd/system"
	packagedUnits = "/usr/lib/systemd/system"
)

var unitDirs = []string{
	"/run/systemd/generator.early", localUnits, "/run/systemd/system", "/run/systemd/generator", "/usr/local/lib/systemd/system",
	packagedUnits, "/run/systemd/generator.late",
}

// readUnits returns the mount units. It reads their files, because only root may ask systemd, and a mount unit that is
// not loaded now is loaded by the first unit that needs it.
func readUnits(root string) (all []entry) {
	var seen []string
	for _, dir := range unitDirs {
		files, _ := filepath.Glob(root + dir + "/*.mount") // the pattern is valid
		for _, file := range files {
			name := filepath.Base(file)
			if slices.Contains(seen, name) || dir == packagedUnits && !isEnabled(root, name) {
				continue
			}
			e := readUnit(file)
			isMasked := e.where == ""
			if isMasked && dir != localUnits { // a mask in /run ends with this boot
				continue
			}
			seen = append(seen, name)
			all = append(all, e)
		}
	}
	return all
}

func isEnabled(root, name string) bool {
	links, _ := filepath.Glob(root + localUnits + "/*.*s/" + strings.ReplaceAll(name, `\`, `\\`)) // in .wants or .requires
	return len(links) > 0
}

// readUnit returns an entry without a mount point for a unit that systemd could not use either.
func readUnit(file string) entry {
	text, _ := os.ReadFile(file)
	options, _ := unit.DeserializeOptions(bytes.NewReader(text))
	settings := map[string]string{}
	for _, o := range options {
		if o.Section == "Mount" {
			settings[o.Name] = o.Value
		}
	}
	return newEntry(file, settings["What"], settings["Where"], settings["Options"])
}
