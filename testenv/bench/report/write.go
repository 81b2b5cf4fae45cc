package report

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Names of files in a report's folder.
const (
	dataFile     = "results.json"
	emulatedFile = "results-vm.json"
	featuresFile = "features.json"
	pageFile     = "README.md"
)

// Write writes the data and the rendered files to dir. It removes old plots that the new data cannot produce.
func Write(dir string, r Report) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("make the report's folder: %w", err)
	}
	files := Render(r)
	for name, d := range r.stored() {
		raw, err := json.MarshalIndent(d, "", " ")
		if err != nil {
			return fmt.Errorf("encode the report's data: %w", err)
		}
		files[name] = string(raw) + "\n"
	}
	old, err := filepath.Glob(filepath.Join(dir, "*.svg"))
	if err != nil {
		return err
	}
	for _, f := range old {
		if err := os.Remove(f); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove an old picture: %w", err)
		}
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			return fmt.Errorf("write the report: %w", err)
		}
	}
	return nil
}

//go:embed method.txt
var methodText string

// stored returns the contents of the JSON files by name. A comparison begins with the meaning of its fields.
func (r Report) stored() map[string]any {
	type explained struct {
		Method []string `json:"method"`
		Data
	}
	method := strings.Split(strings.TrimSpace(methodText), "\n")
	files := map[string]any{dataFile: explained{method, r.Data}}
	if r.Emulated != nil {
		files[emulatedFile] = explained{method, *r.Emulated}
	}
	if r.Features != nil {
		files[featuresFile] = r.Features
	}
	return files
}

// Read loads the report in dir, or returns an empty one if there is none.
func Read(dir string) (r Report, err error) {
	for name, into := range map[string]any{dataFile: &r.Data, emulatedFile: &r.Emulated, featuresFile: &r.Features} {
		file := filepath.Join(dir, name)
		raw, err := os.ReadFile(file)
		if err == nil {
			err = json.Unmarshal(raw, into)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return Report{}, fmt.Errorf("read the report's data in %s: %w", file, err)
		}
	}
	return r, nil
}

// Render makes the page and its pictures, by the names of their files.
func Render(r Report) map[string]string {
	files := map[string]string{pageFile: page(r)}
	for _, p := range r.pictures() {
		files[p.file] = p.svg()
	}
	return files
}

// Duration converts m to a time.Duration.
func (m Millis) Duration() time.Duration {
	return time.Duration(float64(m) * float64(time.Millisecond))
}
