package placeholder

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"

	"drover/worker/driver/container/manager"
)

// hostnameMount matches the source of /etc/hostname in a bundle of docker's.
var hostnameMount = regexp.MustCompile(`"source":"([^"]*/[0-9a-f]{64}/hostname)"`)

// mountAside lets a placeholder join the network of a container whose starts are blocked. docker gives it that one's file
// "hostname", which is then set aside.
func mountAside(bundle string) error {
	path := filepath.Join(bundle, "config.json")
	config, err := os.ReadFile(path)
	found := hostnameMount.FindSubmatch(config)
	if found == nil || !manager.IsDir(string(found[1])) {
		return err
	}
	return os.WriteFile(path, bytes.ReplaceAll(config, found[1], []byte(string(found[1])+manager.AsideSuffix)), 0o600)
}
