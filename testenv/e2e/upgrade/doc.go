// Package upgrade tests, on real test hosts, that programs of two releases work together while a cluster is upgraded one
// program at a time.
//
// upgrade_test.go upgrades and downgrades three coordinators and two workers under busy commands. fleet_test.go has that
// cluster, and what is checked at each stage.
//
// services_test.go takes a running service of every kind that a release had through an upgrade, in both orders.
// kinds_test.go lists the kinds, and site_test.go has their cluster. To try only some:
//
//	go test ./testenv/e2e/upgrade -all -run EveryKind.*Workers/ef5b214 -kinds 'unit|docker'
//
// Pods are upgraded in testenv/e2e/kube.
package upgrade
