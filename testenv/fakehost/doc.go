// Package fakehost fakes a host's engine, driver and network, for tests of moves that need no CRIU. All between those and
// the test is real: the services with their records, the cgroups and the copying of files. So the tests need root.
//
// A tree is one sleeping process in a cgroup of the test's, and its memory is a map of pages in this process. World knows
// every copy of every tree, and notices when two could run at once. A Host's keepers outlast a restart of its worker. Each
// thing that a fake does is a named step, such as "alpha:dump", which a test can delay or make fail. Nothing here waits in
// the kernel for long, so a test may run in a synctest bubble.
//
// Start with NewWorld, World.Host and Host.Open. testenv/inprocess makes a whole cluster of such hosts.
package fakehost
