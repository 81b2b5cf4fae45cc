package manager

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
)

// pinRulesText blocks a container's starts at each boot, before its manager or anybody else can start it
// (tmpfiles.d(5)).
const pinRulesText = `# drover keeps restore points of this container. If this host goes down, it may be recovered on another one, so after a
# boot it starts here only when the cluster has confirmed that. drover start WORKLOAD asks for it.
# If drover is gone, remove this file and the directory that it names.
r!- %[1]s
d! %[1]s 0700
f! %[2]s 0600 - - - see %[3]s
`

func pinFile(id string) string { return "/etc/tmpfiles.d/drover-" + id + ".conf" }

// PinStarts keeps a container from being started after the host's next boot, until Runner.Rearm.
func PinStarts(c Container) error {
	if HasPin(c.ID) {
		return nil
	}
	return WritePin(c)
}

// WritePin writes all files of PinStarts, also those that are there.
func WritePin(c Container) error {
	if err := writeBootDropIn(c); err != nil {
		return err
	}
	if err := pinDefinitions(c); err != nil {
		return err
	}
	if err := PinName(c, c.Unit.Name == "" && c.Name != ""); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(pinFile(c.ID)), 0o755); err != nil {
		return err
	}
	return durable.ReplaceShared(pinFile(c.ID), []byte(pinRules(c)), 0o644)
}

// pinRules returns the content of the container's pinFile.
func pinRules(c Container) string { return pinRulesIn(pinFile(c.ID), c) }

func pinRulesIn(file string, c Container) string {
	quoted := func(path string) string { return strconv.Quote(strings.ReplaceAll(path, "%", "%%")) }
	block := c.BlockPath()
	return fmt.Sprintf(pinRulesText, quoted(block), quoted(filepath.Join(block, "README")), file)
}

// UnpinStarts undoes PinStarts.
func UnpinStarts(id string) (err error) {
	unit, link := pinUnitFiles(id)
	byName, byNameLink := nameUnitFiles(id)
	for _, file := range []string{link, unit, byNameLink, byName, pinToken(id), endedPinFile(id), pinFile(id)} {
		err = errors.Join(err, remove(file))
	}
	if err != nil {
		return err
	}
	return removeBootDropIn(id)
}

func remove(file string) error { return errs.Except(os.Remove(file), fs.ErrNotExist) }

// HasPin reports whether PinStarts has taken effect, and UnpinStarts has not.
func HasPin(id string) bool {
	_, err := os.Lstat(pinFile(id))
	return err == nil
}

// PinnedAt returns when a container was pinned, in nanoseconds since 1970, or math.MaxInt64 if it is not.
func PinnedAt(id string) int64 {
	var st unix.Stat_t
	if unix.Lstat(pinFile(id), &st) != nil {
		return math.MaxInt64
	}
	return st.Ctim.Nano()
}

// atBootText has a unit run once in each boot, before any ordinary service. The second argument is the pinToken.
const atBootText = `DefaultDependencies=no
After=local-fs.target systemd-tmpfiles-setup.service
Conflicts=shutdown.target
Before=shutdown.target
Before=sysinit.target
ConditionPathExists=!%[2]s
[Service]
Type=oneshot
RemainAfterExit=yes
`

// pinUnitText retires compose files at each boot, because tmpfiles.d cannot rename.
const pinUnitText = `# drover keeps restore points of this container. If this host goes down, it may be recovered on another one, so after a
# boot its compose files return only when the cluster has confirmed its owner. If drover is gone, remove this file.
[Unit]
Description=Keep compose from creating the container %[1]s anew
` + atBootText + `ExecStart=/bin/sh -c 'for f; do mkdir -p "$$f%[3]s"; touch "$$f%[3]s/$$0"; mv "$$f" "$$f%[4]s" 2>/dev/null; done; true' %[1]s %[5]s
`

func pinToken(id string) string { return "/run/drover-" + id + ".this-boot" }

func pinUnitFiles(id string) (unit, link string) {
	name := "drover-" + id + ".service"
	return "/etc/systemd/system/" + name, "/etc/systemd/system/sysinit.target.wants/" + name
}

// pinUnit returns the unit that retires the container's compose files, "" if it has none.
func pinUnit(c Container) string {
	var paths []string
	for _, path := range c.Definitions {
		if IsLocal(CurrentPath(path)) {
			paths = append(paths, path)
		}
	}
	if len(paths) == 0 {
		return ""
	}
	return fmt.Sprintf(pinUnitText, c.Name, pinToken(c.ID), AwaySuffix, Retired, unitWords(paths...))
}

// unitWords quotes the arguments of a unit's command.
func unitWords(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = strconv.Quote(strings.NewReplacer("%", "%%", "$", "$$").Replace(word))
	}
	return strings.Join(quoted, " ")
}

// pinDefinitions has each boot retire the container's compose files.
func pinDefinitions(c Container) error {
	text := pinUnit(c)
	if text == "" {
		return nil
	}
	unit, link := pinUnitFiles(c.ID)
	return writeUnit(c.ID, unit, link, text)
}

// writeUnit durably installs a container's unit for the next boot.
func writeUnit(id, unit, link, text string) error {
	if err := errors.Join(os.WriteFile(pinToken(id), nil, 0o644), os.MkdirAll(filepath.Dir(link), 0o755), durable.ReplaceShared(unit, []byte(text), 0o644)); err != nil {
		return err
	}
	return errors.Join(errs.Except(os.Symlink(unit, link), fs.ErrExist), durable.Sync(filepath.Dir(link)), durable.Sync(filepath.Dir(unit)))
}
