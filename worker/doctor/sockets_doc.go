package doctor

// The code in sockets*.go checks a tree's sockets and pipes: whether CRIU can dump them, and whether their other ends survive a
// move. Start with source.go.
