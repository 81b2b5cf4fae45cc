package volumes

// The code in discover*.go chooses the host directories that move with one tree as volumes: those in which it keeps its data. It
// changes nothing. The doctor tells it what the tree uses, and who else uses a directory.
//
// No data depends on this choice: what is in no volume is copied as a local file (package worker/files/local). But a volume
// leaves its host, and its changes cost less in the pause. docs/files.md lists the rules. Start at find.go; programs.go has
// the knowledge of specific programs.
