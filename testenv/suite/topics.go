package main

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// topic says which tests on hosts a change is likely to break. Both fields are regular expressions that ignore case.
// files matches the path of a changed file, and tests matches the path of a test's file followed by the test's name.
type topic struct{ files, tests *regexp.Regexp }

func newTopic(files, tests string) topic {
	return topic{regexp.MustCompile("(?i)" + files), regexp.MustCompile("(?i)" + tests)}
}

var topics = []topic{
	newTopic(`^engine/|linux/(image|plain|cloning|forklink|carry)/|/hooks/|keeper`, `^testenv/engine/|^testenv/vm/|likeness|state_test|unnoticed|suites`),
	newTopic(`^transfer/|session|moves/|/drive/|journal`, `e2e/moves/`),
	newTopic(`carr(y|ied)|fdtable|sockopt|forecast`, `crowd|carried`),
	newTopic(`cold`, `cold`),
	newTopic(`docker|compose`, `docker|compose`),
	newTopic(`podman|container|/oci/`, `container|podman|quadlet`),
	newTopic(`kube|/pod|driver/containers/`, `e2e/kube/`),
	newTopic(`/unit|systemd|supervis|restart|workloads/`, `service|unit|restart|^testenv/year/`),
	newTopic(`network|netstate|routes|fence|nft|conntrack|rawnl|socktab`, `network|connection|address|firewall`),
	newTopic(`snapshot|points|protection|recover|lease|backup`, `e2e/recovery/|point|protected|recovered`),
	newTopic(`prepar|rootfs/bare`, `e2e/site/`),
	newTopic(`/jobs|startfiles|attached`, `jobs|configuration|e2e/site/`),
	newTopic(`drill`, `drill`),
	newTopic(`/files/|volume`, `files|volume|database|root`),
	newTopic(`/sets?[/._]|barrier`, `sets|ASet|site`),
	newTopic(`/plans?/|maintenance|drain`, `plan|drain|maint`),
	newTopic(`doctor|/reason/|/health/|/status/`, `doctor|e2e/reasons/|cannot`),
	newTopic(`compat|/record/|release|/api/`, `upgrade|release`),
	newTopic(`^views/|/web/|metrics`, `e2e/watching/`),
	newTopic(`^packaging/|^configs/|^docs/(operations|patch-hosts|recovery|reference)\.md`, `^testenv/install/`),
	newTopic(`^README\.md`, `README`),
}

// concerns reports whether a change of the file is a reason to run the test.
func (t hostTest) concerns(file string) bool {
	switch {
	case strings.HasSuffix(file, "_test.go"):
		return file == t.file
	case path.Dir(file) == t.pkg:
		return true
	}
	return slices.ContainsFunc(topics, func(of topic) bool { return of.files.MatchString(file) && of.tests.MatchString(t.file+" "+t.name) })
}
