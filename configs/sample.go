package configs

import (
	"embed"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"drover/internal/errs"
)

//go:embed worker.yaml coordinator.yaml client.yaml
var samples embed.FS

// Kinds lists the kinds of configuration.
var Kinds = []string{"worker", "coordinator", "client"}

// Sample returns the commented sample file of a kind. Its values are the defaults.
func Sample(kind string) ([]byte, error) {
	text, err := samples.ReadFile(kind + ".yaml")
	if err != nil {
		return nil, errs.New(errs.Invalid, "there is no configuration of kind %q", kind).WithNext("choose one of %s", strings.Join(Kinds, ", "))
	}
	return text, nil
}

// Write writes cfg, a pointer to one of this package's configurations, to a new file with mode 0600. It writes only the
// values that differ from the defaults, each with its meaning. by names the author. If the file exists, Write leaves it
// unchanged and returns errs.Conflict.
func Write(file, by string, cfg validated) error {
	// Other users may read the directory, because a coordinator does not run as root. Secrets are in files of mode
	// 0600.
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil { //nolint:gosec // see above
		return errs.New(errs.Failed, "write configuration: %w", err)
	}
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if os.IsExist(err) {
		return errs.New(errs.Conflict, "%s exists already", file).WithNext("move it away, or name another file")
	}
	if err != nil {
		return errs.New(errs.Failed, "write configuration: %w", err)
	}
	defer f.Close()
	if _, err := f.WriteString(render(by, cfg)); err != nil {
		return errs.New(errs.Failed, "write configuration %s: %w", file, err)
	}
	return f.Close()
}

func render(by string, cfg validated) string {
	kind, defaults := defaultsOf(cfg)
	var b strings.Builder
	fmt.Fprintf(&b, "# Written by %s. Omitted keys have their defaults; `drover config sample %s` shows all keys.\n", by, kind)
	section := ""
	for i, f := range fields(cfg) {
		if reflect.DeepEqual(f.value.Interface(), defaults[i].value.Interface()) {
			continue
		}
		indent, key := "", f.key
		if outer, inner, nested := strings.Cut(f.key, "."); nested {
			if outer != section {
				fmt.Fprintf(&b, "\n%s:", outer)
			}
			section, indent, key = outer, "  ", inner
		}
		fmt.Fprintf(&b, "\n%s# %s\n%s%s: %s\n", indent, f.help, indent, key, f.yaml())
	}
	return b.String()
}

// yaml formats the leaf's value for a file.
func (f field) yaml() string {
	switch v := f.value.Interface().(type) {
	case string:
		return fmt.Sprintf("%q", v)
	case List:
		return field{value: reflect.ValueOf(v.Items())}.yaml()
	case []string:
		quoted := make([]string, len(v))
		for i, s := range v {
			quoted[i] = fmt.Sprintf("%q", s)
		}
		return "[" + strings.Join(quoted, ", ") + "]"
	}
	return fmt.Sprint(f.value.Interface())
}

// defaultsOf returns the kind of a configuration, and its leaves with their default values.
func defaultsOf(cfg validated) (kind string, leaves []field) {
	switch cfg.(type) {
	case *Worker:
		c := DefaultWorker()
		return "worker", fields(&c)
	case *Coordinator:
		c := DefaultCoordinator()
		return "coordinator", fields(&c)
	}
	c := DefaultClient()
	return "client", fields(&c)
}
