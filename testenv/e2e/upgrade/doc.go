// Package upgrade tests, on real test hosts, that programs of two releases work together while a cluster is upgraded one
// program at a time.
//
// upgrade_test.go upgrades and downgrades three coordinators and two workers under busy commands. fleet_test.go has that
// cluster, and what is checked at each stage.
//
// services_test.go takes a running service of every kind through an upgrade, in both orders. older_test.go does so
// from the releases before the previous one, which are refused until they are replaced.
// keepers_test.go has services whose keepers are of those releases.
// kinds_test.go lists the kinds, and site_test.go has their cluster. To try only some:
//
//	go test ./testenv/e2e/upgrade -run EveryKind.*Workers -kinds 'unit|docker'
//
// Pods are upgraded in testenv/e2e/kube.
package upgrade
