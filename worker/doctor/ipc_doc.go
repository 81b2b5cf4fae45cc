package doctor

// The code in ipc*.go checks a tree's shared memory (memory.go), and its message queues and semaphores (objects.go). Start with
// source.go.
