package main

import (
	"cmp"
	"testing"

	"github.com/spf13/cobra"
)

func TestOffsiteFlagsAreCheckedBeforeTheClusterIsAsked(t *testing.T) {
	for arg, isValid := range map[string]bool{"--offsite=s3://backups/x": true, "--offsite=none": true, "--offsite=": false, "--offsite-every=0s": false} {
		var f offsiteFlags
		cmd := &cobra.Command{}
		f.add(cmd)
		if err := cmp.Or(cmd.ParseFlags([]string{arg}), f.parse(cmd)); (err == nil) != isValid {
			t.Errorf("%s: %v", arg, err)
		}
	}
}
