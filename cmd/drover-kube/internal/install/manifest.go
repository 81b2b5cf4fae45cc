// Package install prepares a Kubernetes cluster for drover. The Helm chart in the folder chart defines its objects: Chart
// packs it, and Manifest renders it without Helm. Node sets containerd up.
package install

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"text/template"
	"time"
)

// Options are what differs between installations.
type Options struct {
	Coordinators   []string
	Authority, Key string
	// Program is where the nodes have drover-kube, and Image is any that they can pull. Nodes selects those that run it.
	Program, Image  string
	Nodes           map[string]string
	Parallel        int
	CertificateLife time.Duration
	Version         string
	Uninstall       bool // leave out what must stay
}

type dict = map[string]any

// values returns the options as the chart's values.
func (o Options) values() dict {
	return dict{
		"coordinators": o.Coordinators, "authority": o.Authority, "key": o.Key, "existingSecret": "", "program": o.Program,
		"image": o.Image, "nodes": o.Nodes, "parallel": o.Parallel, "certificateLife": o.CertificateLife.String(),
	}
}

// templates lists the chart's templates in the order in which kubectl is to apply them. The first is never removed.
var templates = []string{"runtimeclass.yaml", "namespace.yaml", "webhook.yaml", "policies.yaml", "limits.yaml", "rbac.yaml", "controller.yaml"}

// helmFuncs are the functions of Helm that the chart may use.
var helmFuncs = template.FuncMap{
	"b64enc":    func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) },
	"sha256sum": func(s string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(s))) },
	"fail":      func(why string) (string, error) { return "", errors.New(why) },
	"toJson": func(v any) (string, error) {
		b, err := json.Marshal(v)
		return string(b), err
	},
	"dict": func(pairs ...any) dict {
		d := dict{}
		for i := 1; i < len(pairs); i += 2 {
			d[fmt.Sprint(pairs[i-1])] = pairs[i]
		}
		return d
	},
}

// Manifest writes the objects, in YAML.
func Manifest(w io.Writer, o Options) error {
	all, err := template.New("").Funcs(helmFuncs).Option("missingkey=error").ParseFS(chart, "chart/templates/*.yaml")
	if err != nil {
		return err
	}
	names := templates
	if o.Uninstall {
		names, o.Key = names[1:], "unused"
	}
	data := dict{"Values": o.values(), "Chart": dict{"AppVersion": o.Version}, "Release": dict{"Namespace": ""}}
	for _, name := range names {
		if _, err := io.WriteString(w, "---\n"); err != nil {
			return err
		}
		if err := all.ExecuteTemplate(w, name, data); err != nil {
			return err
		}
	}
	return nil
}
