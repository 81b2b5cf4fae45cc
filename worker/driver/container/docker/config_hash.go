package docker

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"drover/worker/driver/container/manager"
)

// compose creates a container anew if a label differs from the hash of its service in JSON (ServiceHash in
// pkg/compose/hash.go). With network_mode: service:, that JSON has the owner's id, which changes on each host. `compose
// config --hash` ignores the id and env_file. So the source looks for the text that has the label's hash, and the target
// replaces the id in it. If there is no such text, the files have changed, and a new container is due anyway.

const (
	hashLabel = "com.docker.compose.config-hash"
	// hashedNote is the file in a container's directory that keeps the text.
	hashedNote = "drover-hashed"
)

func configHash(text string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(text))) }

// hashedText returns the text of which the container's hashLabel is the hash, or "".
func (i dockerContainer) hashedText(ctx context.Context, c manager.Container) string {
	want := i.Config.Labels[hashLabel]
	if text, _ := manager.ReadNote(c.Home, hashedNote); want == "" || configHash(text) == want { // there may be no note
		return text
	}
	text := findHashed(projectIn(i.Config.Labels).Model(ctx).Services[i.Config.Labels["com.docker.compose.service"]], i.HostConfig.NetworkMode, want)
	if text != "" {
		_ = manager.WriteNote(c.Home, hashedNote, text) // it only saves time
	}
	return text
}

// findHashed returns the form of a printed service that has a hash, or "". Releases of compose leave out different keys.
func findHashed(service json.RawMessage, networkMode, hash string) string {
	for _, more := range [][]string{nil, {"depends_on"}, {"depends_on", "profiles"}} {
		text := editObject(service, append(more, "build", "pull_policy", "scale"), func(key string, value json.RawMessage) string {
			switch key {
			case "network_mode":
				return strconv.Quote(networkMode)
			case "deploy":
				return editObject(value, []string{"replicas"}, func(_ string, value json.RawMessage) string { return string(value) })
			}
			return string(value)
		})
		for _, text := range []string{strings.ReplaceAll(text, "$$", "$"), text} {
			if configHash(text) == hash {
				return text
			}
		}
	}
	return ""
}

// editObject returns a JSON object in its order, compact, without some keys, and with the values that edit returns.
func editObject(text json.RawMessage, without []string, edit func(key string, value json.RawMessage) string) string {
	var compact bytes.Buffer
	var members []string
	_ = json.Compact(&compact, text) // it stays empty after an error
	in := json.NewDecoder(&compact)
	for _, err := in.Token(); err == nil && in.More(); {
		var value json.RawMessage
		token, _ := in.Token() // Decode then fails too
		key, _ := token.(string)
		if err = in.Decode(&value); !slices.Contains(without, key) {
			members = append(members, strconv.Quote(key)+":"+edit(key, value))
		}
	}
	return "{" + strings.Join(members, ",") + "}"
}

// rehashed returns the container's labels with the hash that compose expects for its owner on this host.
func (r dockerRecords) rehashed() map[string]string {
	labels := maps.Collect(maps.All(r.is.Config.Labels))
	labels[hashLabel] = configHash(strings.ReplaceAll(r.Hashed, r.is.HostConfig.NetworkMode, joinPrefix+r.ownerID))
	return labels
}
