package install

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"embed"
	"errors"
	"io/fs"
	"regexp"
	"strconv"
	"strings"
)

//go:embed chart
var chart embed.FS

// Chart returns the Helm chart as `helm package` would pack it, for that version of the program.
func Chart(version string) ([]byte, error) {
	var out bytes.Buffer
	zipped := gzip.NewWriter(&out)
	archive := tar.NewWriter(zipped)
	versions := strings.NewReplacer("version: 0.0.0", "version: "+semantic(version), "appVersion: devel", "appVersion: "+strconv.Quote(version))
	err := fs.WalkDir(chart, "chart", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := chart.ReadFile(path)
		if err != nil {
			return err
		}
		if d.Name() == "Chart.yaml" {
			text = []byte(versions.Replace(string(text)))
		}
		if err := archive.WriteHeader(&tar.Header{Name: "drover-kube" + strings.TrimPrefix(path, "chart"), Mode: 0o644, Size: int64(len(text))}); err != nil {
			return err
		}
		_, err = archive.Write(text)
		return err
	})
	err = errors.Join(err, archive.Close(), zipped.Close())
	return out.Bytes(), err
}

// semantic returns as much of a version as Helm accepts for a chart.
func semantic(version string) string {
	if found := regexp.MustCompile(`^\d+\.\d+\.\d+(\+[0-9A-Za-z.]+)?`).FindString(version); found != "" {
		return found
	}
	return "0.0.0"
}
