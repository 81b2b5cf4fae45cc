// Package year plays drawn operators and a drawn world against a real cluster on test hosts, and checks its rules from
// outside. docs/testing.md has the rules, and package script says what happens.
//
// Start with year_test.go, then settle_test.go.
package year
