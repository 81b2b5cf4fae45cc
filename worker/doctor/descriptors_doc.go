package doctor

// The code in descriptors*.go checks the special things that a tree's file descriptors can hold: anonymous inodes, inotify
// watches, pidfds, devices, terminals and file locks. Ordinary files and sockets have packages of their own. Start with
// anonymous.go.
