package controller

import (
	"os"
	"strings"
	"testing"
)

func TestTheManifestHasAndGrantsTheLease(t *testing.T) {
	text, err := os.ReadFile("../install/chart/templates/rbac.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"{name: " + leaseName + ",", "resourceNames: [" + leaseName + "]"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("the manifest lacks %q", want)
		}
	}
}
