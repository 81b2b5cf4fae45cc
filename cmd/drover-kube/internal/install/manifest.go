// Package install prepares a Kubernetes cluster for drover: Manifest returns its objects, and Node sets containerd up.
package install

import (
	"crypto/sha256"
	_ "embed"
	"encoding/json"
	"fmt"
	"io"
	"text/template"
)

//go:embed manifest.yaml
var manifest string

//go:embed chart/templates/policies.yaml
var policies string

//go:embed chart/templates/rbac.yaml
var rbac string

// Options are what differs between installations.
type Options struct {
	Coordinators   []string
	Authority, Key string
	// Program is where the nodes have drover-kube, and Image is any that they can pull. Nodes selects those that run it.
	Program, Image string
	Nodes          map[string]string
	Args           []string
	Version        string
	Uninstall      bool // leave out what must stay
}

// Manifest writes the objects, in YAML.
func Manifest(w io.Writer, o Options) error {
	quote := func(v any) (string, error) {
		b, err := json.Marshal(v)
		return string(b), err
	}
	client, err := quote(map[string]any{"coordinators": o.Coordinators, "authority": o.Authority, "identity": "/etc/drover/key"})
	if err != nil {
		return err
	}
	type webhook struct{ Failure, Operator string }
	return template.Must(template.New("").Funcs(template.FuncMap{"quote": quote}).Parse(manifest)).Execute(w, struct {
		Options
		Client, Digest string
		Webhooks       map[string]webhook
		Policies, RBAC string
	}{
		o, client, fmt.Sprintf("%.8x", sha256.Sum256([]byte(client+o.Key+o.Version))),
		map[string]webhook{"evictions": {"Ignore", "NotIn"}, "only": {"Fail", "In"}},
		policies, rbac,
	})
}
