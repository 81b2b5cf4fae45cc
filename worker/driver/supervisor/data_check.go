package supervisor

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"drover/internal/durable"
	"drover/internal/errs"
)

// systemd starts a unit without asking drover, also at a boot. So the unit requires a second one, which fails unless the
// service's data is in its place. It is no command of the service's own unit, because that would run in the service's
// sandbox, and only after systemd has made an empty StateDirectory=. It needs nothing of drover.

// DataDir is a directory with a service's data.
type DataDir struct {
	Path  string
	Mount string // the mount point of its file system
	Born  int64  // its birth time in nanoseconds, or 0 if its file system keeps none
	Inode uint64
}

const dataCheckPrefix = "drover-data-"

const dataCheckUnit = `# drover has brought this service's data here. It must not start on an empty directory in the place of that, as after a
# boot without its disk. To start it without its data, put a file into that directory.
[Unit]
Description=Check that the data of %[1]s is in its place
DefaultDependencies=no
After=local-fs.target
Before=%[2]s
StartLimitIntervalSec=0
[Service]
Type=oneshot
Environment=LC_ALL=C
`

// dataCheckLines applies the rule of volumes.Volume.CheckData to one directory. ($$ is a literal dollar sign.)
const dataCheckLines = `ExecStart=/bin/sh -c '[ "$$(stat -Lc %%%%i:%%%%.9W "$$0")" = "$$1" ] || ` +
	`ls -A "$$0" | grep -qv -e ^lost+found -e ^.drover-set || ` +
	`{ echo "$$0 is missing, or an empty directory is in its place"; exit 1; }' %s %s
`

func isDataCheck(unit string) bool { return strings.HasPrefix(unit, dataCheckPrefix) }

// dataCheckFiles returns the unit that checks a workload's data, and the link by which its service requires that.
func dataCheckFiles(workload, unit string) (file, link string) {
	name := dataCheckPrefix + workload + ".service"
	return filepath.Join(units, name), filepath.Join(units, unit+".requires", name)
}

// dataCheck returns the text of the unit that checks dirs, or "" if there are none.
func dataCheck(workload, unit string, dirs []DataDir) string {
	if len(dirs) == 0 {
		return ""
	}
	text := fmt.Sprintf(dataCheckUnit, workload, unit)
	mounts := ""
	quote := func(word string) string { return strconv.Quote(strings.ReplaceAll(word, "%", "%%")) }
	for _, d := range dirs {
		want := fmt.Sprintf("%d:%d.%09d", d.Inode, d.Born/1e9, d.Born%1e9)
		text += fmt.Sprintf(dataCheckLines, quote(strings.ReplaceAll(d.Path, "$", "$$")), want)
		if line := "RequiresMountsFor=" + quote(d.Mount) + "\n"; d.Mount != "/" && !strings.Contains(mounts, line) {
			mounts += line
		}
	}
	return strings.Replace(text, "[Service]\n", mounts+"[Service]\n", 1)
}

// ChecksData reports whether the files of WriteDataCheck are as it would write them.
func (s Service) ChecksData(workload string, dirs []DataDir) bool {
	if s.unit() == "" || !Booted() {
		return true
	}
	file, link := dataCheckFiles(workload, s.unit())
	has, _ := os.ReadFile(file) // what cannot be read is not intact
	_, lacksLink := os.Lstat(link)
	return string(has) == dataCheck(workload, s.unit(), dirs) && (lacksLink == nil) == (len(dirs) > 0)
}

// WriteDataCheck keeps the service's unit from starting without the data in dirs, from systemd's next reload on. Without
// dirs it ends that. Disarm ends it too, because the directories may be replaced while a unit is disarmed.
func (s Service) WriteDataCheck(workload string, dirs []DataDir) error {
	if s.ChecksData(workload, dirs) {
		return nil
	}
	file, link := dataCheckFiles(workload, s.unit())
	if len(dirs) == 0 {
		return removeDataCheck(link)
	}
	err := writeWhole(file, dataCheck(workload, s.unit(), dirs), 0o644)
	if err == nil {
		err = cmp.Or(writeLink(file, link), durable.Sync(units))
	}
	return errs.WrapAs(errs.Failed, err, "keep %s from starting without its data", s)
}

// SetDataCheck is WriteDataCheck, and takes effect at once.
func (s Service) SetDataCheck(ctx context.Context, workload string, dirs []DataDir) error {
	if s.ChecksData(workload, dirs) {
		return nil
	}
	if err := s.WriteDataCheck(workload, dirs); err != nil {
		return err
	}
	all, err := OpenUnits(ctx)
	if err != nil {
		return err
	}
	defer all.Close()
	return all.Reload(ctx)
}

// removeDataCheck removes a link that dataCheckFiles has returned, and then its unit: a service does not start if a unit
// that it requires is missing.
func removeDataCheck(link string) error {
	if err := removeDropIn(link); err != nil {
		return err
	}
	return errs.Except(os.Remove(filepath.Join(units, filepath.Base(link))), fs.ErrNotExist)
}

// removeDataChecks removes all checks that a unit requires, and reports whether there were any.
func removeDataChecks(unit string) (removed bool, err error) {
	dir := filepath.Join(units, unit+".requires")
	entries, _ := os.ReadDir(dir) // mostly there is none
	for _, e := range entries {
		if isDataCheck(e.Name()) {
			removed = true
			err = cmp.Or(err, removeDataCheck(filepath.Join(dir, e.Name())))
		}
	}
	return removed, err
}
