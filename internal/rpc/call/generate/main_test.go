package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTheGeneratedFilesAreCurrent(t *testing.T) {
	for _, api := range []string{"coordinator/api", "worker/api"} {
		dir := filepath.Join("../../../..", api)
		want, err := generate(dir)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(filepath.Join(dir, output)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s/%s is out of date (%v): run go generate ./%s", api, output, err, api)
		}
	}
}

func TestADirectiveThatDoesNotFitItsMethodIsRefused(t *testing.T) {
	for comment, want := range map[string]string{
		"//drover:call POST /v1/x/{name} {signal grace_ns}":         "",
		"//drover:call POST /v1/x?name {old=0 signal grace_ns}":     "",
		"//drover:call POST /v1/x by-hand":                          "",
		"// Stop has only a comment.":                               "well-formed",
		"//drover:call POST /v1/x/{name} {signal grace_ns} admin":   "well-formed",
		"//drover:call POST /v1/x/{name}":                           "each argument",
		"//drover:call POST /v1/x {signal grace_ns}":                "each argument",
		"//drover:call POST /v1/x/{name} {signal grace_ns another}": "each argument",
	} {
		dir := t.TempDir()
		source := "package api\nimport \"context\"\ntype Calls interface {\n" + comment +
			"\nStop(ctx context.Context, name string, signal, grace int, f func(int) error) error\n}\n"
		if err := os.WriteFile(filepath.Join(dir, "calls.go"), []byte(source), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := generate(dir)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", comment, err)
		}
	}
}
