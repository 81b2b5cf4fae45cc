package supervisor

import (
	"math"
	"slices"
	"testing"
)

func TestOnlyWhatConfinesAServiceIsListed(t *testing.T) {
	got := hardeningOf(map[string]any{
		"User": "redis", "Group": "", "PrivateTmp": true, "PrivateDevices": false, "ProtectHome": "no", "ProtectProc": "default", "DevicePolicy": "auto",
		"ReadWritePaths": []string{"/var/log", "/var/lib"}, "NoExecPaths": []string{}, "RestrictNetworkInterfaces": []any{false, []string{}},
		"SystemCallFilter": []any{true, []string{"read"}}, "RestrictAddressFamilies": []any{false, []string{}},
		"CapabilityBoundingSet": uint64(0), "RestrictNamespaces": uint64(math.MaxUint64),
	})
	want := []string{"User=redis", "PrivateTmp=yes", "ReadWritePaths=/var/lib /var/log", "SystemCallFilter=", "CapabilityBoundingSet="}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if made := slices.DeleteFunc(got, IsKeptByTree); !slices.Equal(made, want[:3]) {
		t.Errorf("a host makes %q", made)
	}
}
