// Package belongings finds the directories of a host that belong to one process tree, so that they can move with it as
// volumes. It reads directories and changes nothing. The doctor tells it what the tree has, and who else uses a
// directory.
//
// It takes all of a tree's directories or none: one doubt, and nothing is taken. docs/volumes.md lists the rules.
// Start at find.go; programs.go has what is known of single programs.
package belongings
