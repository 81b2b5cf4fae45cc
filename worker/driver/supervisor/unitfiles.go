package supervisor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/worker/driver/container/manager"
)

// maxUnitFile is the size in bytes of the largest unit file that is put into a checkpoint.
const maxUnitFile = 1 << 20

// unitDirs are where systemd looks for the files of a system's units (systemd.unit(5)).
var unitDirs = regexp.MustCompile(`^/((etc|run)/systemd/(system|system\.control|transient)|(usr/(local/)?)?lib/systemd/system)$`)

// ownDropIn matches the names of drover's drop-ins.
var ownDropIn = regexp.MustCompile(`^zzz?-drover`)

// isUnitFile reports whether path is the file of that unit or of its template, or one of their drop-ins that drover
// has not written.
func isUnitFile(unit, path string) bool {
	names := []string{unit}
	if prefix, _, templated := strings.Cut(unit, "@"); templated {
		names = append(names, prefix+"@"+filepath.Ext(unit))
	}
	if dir, dropIn := strings.CutSuffix(filepath.Dir(path), ".d"); dropIn && filepath.Ext(path) == ".conf" && !ownDropIn.MatchString(filepath.Base(path)) {
		path = dir
	}
	return unitDirs.MatchString(filepath.Dir(path)) && slices.Contains(names, filepath.Base(path))
}

// isVariablesFile reports whether path may be carried as an EnvironmentFile=.
func isVariablesFile(path string) bool {
	return strings.HasPrefix(path, "/etc/") && !strings.HasPrefix(path, "/etc/systemd/")
}

// OwnFiles reads the files that a service of systemd is made of: its unit, its drop-ins, and its variables in /etc.
func (s Service) OwnFiles(ctx context.Context) (all []manager.UnitFile, err error) {
	if s.Manager != systemdName {
		return nil, nil
	}
	c, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	u, err := inspectUnit(ctx, c, s.Name)
	if err != nil {
		return nil, err
	}
	paths := slices.DeleteFunc(append(u.dropIns, u.file), func(path string) bool { return !isUnitFile(s.Name, path) })
	if u.file != "" && !slices.Contains(paths, u.file) && u.source == "" { // linked from elsewhere, or known by an alias
		paths = append(paths, u.file)
	}
	for _, path := range slices.Concat(slices.DeleteFunc(u.variables, func(path string) bool { return !isVariablesFile(path) }), paths) {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) || err == nil && (!info.Mode().IsRegular() || info.Size() > maxUnitFile) {
			continue
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return nil, err
		}
		if path == u.file && !isUnitFile(s.Name, path) {
			path = filepath.Join(units, s.Name)
		}
		all = append(all, manager.UnitFile{Path: path, Mode: info.Mode().Perm(), Content: content})
	}
	return all, nil
}

// variableFilesOf returns a service's EnvironmentFile=, also those that may be missing.
func variableFilesOf(service map[string]any) (all []string) {
	files, _ := service["EnvironmentFiles"].([][]any) // path, whether it may be missing
	for _, f := range files {
		if path, _ := f[0].(string); path != "" {
			all = append(all, path)
		}
	}
	return all
}

// InstallOwnFiles writes those of a service's files that this host lacks, and returns their paths, also after an error.
// It replaces nothing. A host that has the unit keeps it and its variables, and gets only the drop-ins.
func (s Service) InstallOwnFiles(ctx context.Context, files []manager.UnitFile) (written []string, err error) {
	if len(files) == 0 || s.Manager != systemdName || !Booted() {
		return nil, nil
	}
	c, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	u, err := inspectUnit(ctx, c, s.Name)
	if err != nil || u.masked || u.runs() {
		return nil, err
	}
	for _, f := range files {
		path, err := s.placeOf(f)
		if err != nil {
			return written, err
		}
		named := slices.ContainsFunc(u.dropIns, func(has string) bool { return filepath.Base(has) == filepath.Base(path) })
		if exists(path) || u.known && (!s.hasDropInAt(path) || named) {
			continue
		}
		if err := writeWhole(path, string(f.Content), f.Mode); err != nil {
			return written, errs.New(errs.Failed, "install %s: %w", path, err).WithNext("install %s on this host, and leave it stopped", s.Name)
		}
		written = append(written, path)
	}
	if len(written) == 0 {
		return nil, nil
	}
	return written, c.ReloadContext(ctx)
}

// placeOf returns where one of a service's own files is installed.
func (s Service) placeOf(f manager.UnitFile) (string, error) {
	if filepath.Clean(f.Path) != f.Path || f.Mode != f.Mode.Perm() || !isUnitFile(s.Name, f.Path) && !isVariablesFile(f.Path) {
		return "", errs.New(errs.Invalid, "%q is not a file of %s", f.Path, s.Name)
	}
	return strings.Replace(f.Path, "/run/systemd/transient/", "/run/systemd/system/", 1), nil // systemd clears the transient directory
}

func (s Service) hasDropInAt(path string) bool {
	return isUnitFile(s.Name, path) && filepath.Ext(path) == ".conf"
}

// WriteOwnFilesInto is InstallOwnFiles for a scratch view of this host. A start in there reports what could not be written.
func (s Service) WriteOwnFilesInto(view string, files []manager.UnitFile) {
	root, err := os.OpenRoot(view)
	if err != nil {
		return
	}
	defer root.Close()
	has := func(path string) bool { _, err := root.Lstat(path[1:]); return err == nil }
	isKnown := has(filepath.Join(units, s.Name)) || has("/usr/lib/systemd/system/"+s.Name)
	for _, f := range files {
		if path, err := s.placeOf(f); err == nil && !has(path) && (!isKnown || s.hasDropInAt(path)) {
			_ = errors.Join(root.MkdirAll(filepath.Dir(path[1:]), 0o755), root.WriteFile(path[1:], f.Content, f.Mode))
		}
	}
}

// RemoveOwnFiles undoes InstallOwnFiles.
func RemoveOwnFiles(ctx context.Context, written []string) (err error) {
	if len(written) == 0 {
		return nil
	}
	for _, path := range written {
		if err = errors.Join(err, os.Remove(path)); strings.HasSuffix(filepath.Dir(path), ".service.d") {
			_ = os.Remove(filepath.Dir(path)) // unless it has other drop-ins
		}
	}
	c, failed := connect(ctx)
	if failed != nil {
		return errors.Join(err, failed)
	}
	defer c.Close()
	return errors.Join(err, c.ReloadContext(ctx))
}
