package install

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// unpacked returns the files of the chart by their names.
func unpacked(t *testing.T, version string) map[string][]byte {
	t.Helper()
	packed, err := Chart(version)
	zipped, unread := gzip.NewReader(bytes.NewReader(packed))
	if err := errors.Join(err, unread); err != nil {
		t.Fatal(err)
	}
	files := map[string][]byte{}
	for archive := tar.NewReader(zipped); ; {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files
		} else if err == nil {
			files[strings.TrimPrefix(h.Name, "drover-kube/")], err = io.ReadAll(archive)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestTheChartHasTheProgramsVersion(t *testing.T) {
	for version, want := range map[string]string{"devel": "0.0.0", "0.4.0": "0.4.0", "0.4.0+20261229.020332.gef5b2146+dirty": "0.4.0+20261229.020332.gef5b2146"} {
		var got map[string]string
		if err := yaml.Unmarshal(unpacked(t, version)["Chart.yaml"], &got); err != nil || got["version"] != want || got["appVersion"] != version {
			t.Errorf("%s: %v, %v", version, got, err)
		}
	}
}

func TestTheManifestKnowsAllTemplatesAndValues(t *testing.T) {
	files := unpacked(t, "devel")
	for path := range files {
		if name, is := strings.CutPrefix(path, "templates/"); is && !slices.Contains(templates, name) {
			t.Errorf("the manifest lacks %s", name)
		}
	}
	var values dict
	var schema struct{ Properties dict }
	if err := errors.Join(yaml.Unmarshal(files["values.yaml"], &values), yaml.Unmarshal(files["values.schema.json"], &schema)); err != nil {
		t.Fatal(err)
	}
	names := slices.Sorted(maps.Keys(values))
	if set := slices.Sorted(maps.Keys(Options{}.values())); !slices.Equal(set, names) {
		t.Errorf("the manifest sets %v, and the chart has %v", set, names)
	}
	for _, name := range names {
		if schema.Properties[name] == nil {
			t.Errorf("the schema lacks %s", name)
		}
	}
}
