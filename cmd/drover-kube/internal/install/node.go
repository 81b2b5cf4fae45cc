package install

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pelletier/go-toml/v2"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// runtimeScript takes the place of runc for the containers of a replacement pod. Until a pod has its trees, they get placeholders
// and never start. The shim runs it in the sandbox's bundle.
const runtimeScript = `#!/bin/sh
# Pods that drover has moved here need this file, also after drover is removed. They have the runtime class drover.
runc=%[1]s seat=%[2]s
for arg; do [ "$was" != --bundle ] || spec=$arg/config.json; was=$arg; done
if [ -n "$spec" ]; then
	if grep -qs '"io.kubernetes.cri.container-type":"sandbox"' "$spec"; then exec "$runc" "$@"; fi
	pod=$(sed -n 's|.*"source":"\([^"]*\)/etc-hosts".*|\1/drover|p' "$spec")
	if [ -e "$pod/arrived" ] && ! ls "$pod"/*/gone >/dev/null 2>&1; then rm -f drover-seats; else true >drover-seats || exit; fi
fi
if [ -e drover-seats ]; then
	if [ -x "$seat" ]; then DROVER_RUNC=$runc exec "$seat" pod "$@"; fi
	case " $* " in *" create "* | *" start "*) exit 1 ;; esac
fi
exec "$runc" "$@"
`

const configFile = "/etc/containerd/config.toml"

// Node gives this host's containerd the runtime "drover", which is its default one behind drover's script. drover is the
// path of that program. It restarts containerd if it has changed anything, which pods survive.
func Node(ctx context.Context, drover string) (changed bool, err error) {
	has, err := runtimesOf(ctx)
	if err != nil {
		return false, err
	}
	usual := has.Runtimes[has.Default]
	runc, _ := usual.Options["BinaryName"].(string)
	if runc, err = exec.LookPath(cmp.Or(runc, "runc")); err != nil || usual.Type != "io.containerd.runc.v2" || filepath.Base(runc) != "runc" {
		return false, errs.New(errs.Refused, "containerd's default runtime, %s, is not runc", has.Default).WithNext("install runc, and make it the default in %s", configFile)
	}
	if own, is := has.Runtimes["drover"]; is && !own.isDrovers() {
		return false, errs.New(errs.Conflict, "containerd has a runtime drover that is set up differently").WithNext("remove it from %s, and repeat the command", configFile)
	} else if !is {
		if err := addRuntime(ctx, has); err != nil {
			return false, err
		}
	}
	if _, err := os.Stat(workload.PodRuntime); err != nil || !has.Runtimes["drover"].isDrovers() { // the script comes last
		if said, err := exec.CommandContext(ctx, "systemctl", "try-restart", "containerd").CombinedOutput(); err != nil {
			return true, errs.New(errs.Failed, "restart containerd: %w: %s", err, said).WithNext("see `systemctl status containerd`")
		}
		changed = true
	}
	return changed, writeScript(runc, drover)
}

func writeScript(runc, drover string) error {
	quote := func(path string) string { return "'" + strings.ReplaceAll(path, "'", `'\''`) + "'" }
	placeholder := filepath.Join(filepath.Dir(workload.PodRuntime), "drover-seat")
	err := errors.Join(os.MkdirAll(filepath.Dir(placeholder), 0o755), errs.Except(os.Remove(placeholder+".new"), fs.ErrNotExist), os.Symlink(drover, placeholder+".new"), os.Rename(placeholder+".new", placeholder))
	if err == nil {
		err = durable.ReplaceShared(workload.PodRuntime, fmt.Appendf(nil, runtimeScript, quote(runc), quote(placeholder)), 0o755)
	}
	return errs.WrapAs(errs.Failed, err, "write %s", workload.PodRuntime)
}

// runtimes is that part of containerd's configuration.
type runtimes struct {
	Default  string             `toml:"default_runtime_name"`
	Runtimes map[string]runtime `toml:"runtimes"`
}

type runtime struct {
	Type        string         `toml:"runtime_type"`
	Annotations []string       `toml:"pod_annotations"`
	BaseSpec    string         `toml:"base_runtime_spec"`
	Options     map[string]any `toml:"options"`
}

func (r runtime) isDrovers() bool {
	return r.Options["BinaryName"] == workload.PodRuntime && slices.Contains(r.Annotations, workload.PodAnnotation)
}

// plugins names the containerd plugin that configures runtimes, by the version of containerd's configuration.
var plugins = map[int]string{2: "io.containerd.grpc.v1.cri", 3: "io.containerd.cri.v1.runtime"}

// runtimesOf returns the runtimes that containerd has, or gets at its next start.
func runtimesOf(ctx context.Context) (runtimes, error) {
	var all struct {
		Plugins map[string]struct{ Containerd runtimes }
	}
	text, err := exec.CommandContext(ctx, "containerd", "--config", configFile, "config", "dump").Output()
	if failed, is := errors.AsType[*exec.ExitError](err); is {
		err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(failed.Stderr))
	}
	if err == nil {
		err = toml.Unmarshal(text, &all)
	}
	if err != nil {
		return runtimes{}, errs.New(errs.Failed, "read containerd's configuration: %w", err).WithNext("run this on a node, as root; see `containerd config dump`")
	}
	if newer := all.Plugins[plugins[3]].Containerd; newer.Default != "" {
		return newer, nil
	}
	return all.Plugins[plugins[2]].Containerd, nil
}

// addRuntime appends drover's runtime to containerd's configuration. It restores the file unless containerd then has
// all its runtimes.
func addRuntime(ctx context.Context, has runtimes) error {
	was, err := os.ReadFile(configFile)
	if errors.Is(err, fs.ErrNotExist) {
		was, err = []byte("version = 2\n"), os.MkdirAll(filepath.Dir(configFile), 0o755)
	}
	if err != nil {
		return err
	}
	text, err := withRuntime(was, has)
	if err != nil {
		return err
	}
	if err := durable.ReplaceShared(configFile, text, 0o644); err != nil {
		return err
	}
	now, err := runtimesOf(ctx)
	if err == nil && now.Runtimes["drover"].isDrovers() && len(now.Runtimes) == len(has.Runtimes)+1 {
		return nil
	}
	return errors.Join(durable.ReplaceShared(configFile, was, 0o644),
		errs.New(errs.Failed, "containerd does not take another runtime from %s: %v", configFile, err).WithNext("add it where the others are:\n%s", text[len(was):]))
}

// withRuntime returns a configuration with drover's runtime. One that names no runtime gets the default one too, which
// containerd would forget otherwise.
func withRuntime(config []byte, has runtimes) ([]byte, error) {
	var file struct {
		Version int
		Plugins map[string]struct{ Containerd runtimes }
	}
	if err := toml.Unmarshal(config, &file); err != nil || plugins[file.Version] == "" {
		return nil, errs.New(errs.Invalid, "%s is not of version 2 or 3: %v", configFile, err).WithNext("convert it with `containerd config migrate`")
	}
	own := has.Runtimes[has.Default]
	own.Annotations, own.Options = append(slices.Clone(own.Annotations), workload.PodAnnotation), maps.Collect(maps.All(own.Options))
	own.Options["BinaryName"] = workload.PodRuntime
	added := map[string]runtime{"drover": own}
	if len(file.Plugins[plugins[file.Version]].Containerd.Runtimes) == 0 {
		added[has.Default] = has.Runtimes[has.Default]
	}
	text := append(slices.Clone(config), "\n# Pods that drover has moved here need these lines.\n"...)
	for _, name := range slices.Sorted(maps.Keys(added)) {
		text = fmt.Appendf(text, "[plugins.%q.containerd.runtimes.%q]\n", plugins[file.Version], name)
		b := bytes.NewBuffer(text)
		if err := toml.NewEncoder(b).SetTablesInline(true).Encode(added[name]); err != nil {
			return nil, err
		}
		text = b.Bytes()
	}
	return text, nil
}
