package install

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/pelletier/go-toml/v2"
	"go.yaml.in/yaml/v4"
)

func TestTheManifestKeepsTextAsText(t *testing.T) {
	const odd = "a\"b: {c}\n---\n# d"
	for _, uninstall := range []bool{false, true} {
		var text bytes.Buffer
		if err := Manifest(&text, Options{Key: odd, Authority: odd, Program: odd, Image: odd, Uninstall: uninstall}); err != nil {
			t.Fatal(err)
		}
		kinds, key := map[string]bool{}, ""
		for all := yaml.NewDecoder(&text); ; {
			var o struct {
				Kind string
				Data struct{ Key string }
			}
			if err := all.Decode(&o); errors.Is(err, io.EOF) {
				break
			} else if err != nil {
				t.Fatal(err)
			}
			kinds[o.Kind], key = true, key+o.Data.Key
		}
		if !uninstall && key != base64.StdEncoding.EncodeToString([]byte(odd)) || kinds[""] || kinds["RuntimeClass"] == uninstall || !kinds["DaemonSet"] {
			t.Errorf("it has the key %q, and %v", key, kinds)
		}
	}
}

func TestContainerdGetsItsDefaultRuntimeBehindTheScript(t *testing.T) {
	has := runtimes{"runc", map[string]runtime{"runc": {Type: "io.containerd.runc.v2", Options: map[string]any{"SystemdCgroup": true}}}}
	const named = "[plugins.\"io.containerd.grpc.v1.cri\".containerd.runtimes.runc]\nruntime_type = 'io.containerd.runc.v2'"
	for config, version := range map[string]int{
		"version = 2": 2, "version = 3\n": 3, "\xef\xbb\xbfversion = 2\n": 0, "# of ours\r\nversion = 2\r\n" + named: 2, "": 0, "version = 1": 0, "version = ": 0,
		"version = 2\n[plugins]\n  [plugins.\"io.containerd.grpc.v1.cri\"]\n    [plugins.\"io.containerd.grpc.v1.cri\".cni]\n      bin_dir = '/usr/lib/cni'\n": 2,
	} {
		text, err := withRuntime([]byte(config), has)
		if version == 0 {
			if err == nil {
				t.Errorf("%q is taken", config)
			}
			continue
		}
		var got struct {
			Plugins map[string]struct{ Containerd runtimes }
		}
		err = errors.Join(err, toml.Unmarshal(text, &got))
		all := got.Plugins[plugins[version]].Containerd.Runtimes
		if err != nil || !strings.HasPrefix(string(text), config) || len(all) != 2 || !all["drover"].isDrovers() || all["drover"].Options["SystemdCgroup"] != true || all["runc"].isDrovers() {
			t.Errorf("%v:\n%s", err, text)
		}
	}
}
