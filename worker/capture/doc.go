// Package capture takes the state of a running tree: its memory, its files and, through CRIU, all else. A move, a restore
// point and a checkpoint are all captures. They differ in where the data goes, which is the Sink, and in how they end.
//
//	                sink                                   rounds end when              after the dump
//	live move       the stream to the target               the pause fits its budget    held until the verdict
//	cold move       the same, without memory               little is left               (stopped, never dumped)
//	restore point   a spool, then the hosts that keep it   they no longer help          runs on
//	checkpoint      a directory; CRIU writes the memory    they no longer help          runs on, stops or dies
//
// The first two are in package move, and the others in package snapshot. Each takes these steps:
//
//  1. Rounds copies what has changed, again and again, while the tree runs. A Schedule says when that ends.
//  2. Dump has CRIU freeze and dump the tree, and copies the last changes meanwhile. Retry repeats it if the moment was
//     bad. It returns with the tree held.
//  3. LastFiles and RestOfMemory copy what had to wait for CRIU.
//
// The caller then ends the hold. Package restore does the opposite of all this.
package capture
