package supervisor

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/errs"
)

const startsFirst = `# These units must not start before the worker keeps them from reaching the wrong local server.
[Unit]
Before=`

// StartAfterWorker makes the next boots start those units, and no others, only once the worker is ready.
func StartAfterWorker(names []string) error {
	file := filepath.Join(units, "drover-worker.service.d", "zz-drover-clients.conf")
	has, _ := os.ReadFile(file) // mostly there is none
	want := startsFirst + strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), " ") + "\n"
	switch {
	case len(names) == 0 && has != nil:
		return removeDropIn(file)
	case len(names) == 0 || string(has) == want:
		return nil
	}
	return errs.Wrap(writeDropIn(file, want), "order units after the worker")
}

// RunEarlyAtBoot writes a unit that the next boots start before all ordinary services. If its text is "", it removes the unit.
func RunEarlyAtBoot(name, text string) error {
	file, link := filepath.Join(units, name), filepath.Join(units, "sysinit.target.wants", name)
	has, _ := os.ReadFile(file) // mostly there is none
	switch {
	case text == "" && has == nil:
		return nil
	case text == "":
		return cmp.Or(removeDropIn(link), os.Remove(file))
	case string(has) == text:
		return writeLink(file, link)
	}
	return cmp.Or(writeDropIn(file, text), writeLink(file, link))
}

// Extend gives a unit a drop-in of that name, which is in effect on return. If its text is "", it removes the drop-in.
func Extend(ctx context.Context, unit, name, text string) (err error) {
	file := filepath.Join(units, unit+".d", "zz-drover-"+name+".conf")
	switch has, _ := os.ReadFile(file); text { // mostly there is none
	case string(has):
		return nil
	case "":
		err = removeDropIn(file)
	default:
		err = writeDropIn(file, text)
	}
	if err != nil {
		return err
	}
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	return reload(ctx, c)
}
