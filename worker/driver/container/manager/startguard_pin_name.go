package manager

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"

	"drover/internal/model/workload"
)

// A container that is created anew takes the place of the pinned one, but has no pin until drover has followed it. If the
// host goes down before that, only its name tells the boot to block it. No manager runs by then, so a unit reads their files.

// nameUnitText blocks the starts of the containers whose ids a command prints. It ends with the pinFile, because an
// earlier release removes only that.
const nameUnitText = `# drover keeps restore points of this container. If it was created anew just before this host went down, the new one
# starts only when the cluster has confirmed its owner, too. If drover is gone, remove this file.
[Unit]
Description=Keep a new container %[1]s from starting unconfirmed
ConditionPathExists=%[5]s
` + atBootText + `ExecStart=/bin/sh -c 'cd "$$0" && for id in $$(%[3]s | cut -c-64); do b="$$id/$$2"; [ -d "$$b" ] || { rm -f "$$b"; mkdir -m 700 "$$b"; echo "$$3" > "$$b/README"; }; done; true' %[4]s
`

const nameBlockText = "drover starts this container when the cluster has confirmed its owner. If drover is gone, remove this directory."

func nameUnitFiles(id string) (unit, link string) { return pinUnitFiles(id + "-name") }

// nameUnit returns the unit that blocks the starts of any container with c's name.
func nameUnit(c Container) string {
	own, find, pattern := c.Home, `grep -lsF "$$1" */config.v2.json`, `"Name":"/`+c.Name+`"`
	if c.Manager != workload.Docker {
		own, find, pattern = filepath.Dir(c.Bundle), `grep -osE "$$1" containers.json`, `[0-9a-f]{64}","names":\["`+regexp.QuoteMeta(c.Name)+`"`
	}
	block, _ := filepath.Rel(own, c.BlockPath()) // it is below
	return fmt.Sprintf(nameUnitText, c.Name, pinToken(c.ID), find, unitWords(filepath.Dir(own), pattern, block, nameBlockText), pinFile(c.ID))
}

// NameIs reports whether the container's name is pinned, or is not, as wanted.
func NameIs(c Container, pinned bool) bool {
	unit, link := nameUnitFiles(c.ID)
	has, err := os.ReadFile(unit)
	if !pinned {
		return err != nil
	}
	return string(has) == nameUnit(c) && Exists(link)
}

// PinName extends the container's pin to a new container of its name, or ends that.
func PinName(c Container, pinned bool) error {
	unit, link := nameUnitFiles(c.ID)
	if !pinned {
		return errors.Join(remove(link), remove(unit))
	}
	return writeUnit(c.ID, unit, link, nameUnit(c))
}
