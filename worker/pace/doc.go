// Package pace lets a host's programs come first while trees are copied.
//
// Nice lowers the worker's priority, by the Stance of its work. CPU holds it to a share of the processors: the one that
// its owner allows (NewCPU), or a small one of what programs are waiting for (Yield). In a cut-over a tree stands
// still: nobody waits then, and the worker has the priority that it was started with.
package pace
