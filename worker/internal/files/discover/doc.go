// Package discover discovers the host directories that belong to one tree, so that they can move with it as volumes.
// It changes nothing. The doctor tells it what the tree uses, and who else uses a directory.
//
// It takes all of a tree's directories or, if any is in doubt, none. docs/files.md lists the rules. Start at find.go;
// programs.go has the knowledge of specific programs.
package discover
