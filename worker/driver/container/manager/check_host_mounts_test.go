package manager

import (
	"strings"
	"testing"
)

func TestMountsOfTheHostMoveLiveOrColdOrNotAtAll(t *testing.T) {
	for mount, want := range map[string]string{
		"/var/run/docker.sock:rw": "cold", "/run/docker.sock:ro": "cold", "/var/run:rw": "cold", "/:ro": "cold", "/proc:rw": "cold", "/sys:ro": "cold",
		"/etc/localtime:rw": "live", "/etc/passwd:ro": "live", "/:rw": "never", "/etc/passwd:rw": "never",
	} {
		source, option, _ := strings.Cut(mount, ":")
		e := Inspection{Container: Container{ID: "4711"}}
		e.Config.Mounts = []Mount{{Type: "bind", Source: source, Destination: "/host", Options: []string{option}}}
		report, err := e.Run(t.Context())
		got := "live"
		if ColdRefusal(report.Remarks) != nil {
			got = "never"
		} else if report.Needs.FilesOnly != "" {
			got = "cold"
		}
		if err != nil || got != want {
			t.Errorf("with %s it moves %s: %v, %v", mount, got, report.Remarks, err)
		}
	}
}
