package tasks

// The code in forklink*.go is the connection between the injector that clones a tree's plain forks and the filler of their
// memory:
//
//  1. While CRIU restores the parents, the injector sends an LinkOffer. The filler finds the equal pages in it.
//  2. When CRIU holds them, the injector sends LinkFill. The filler answers LinkShared, puts those pages into the parents, and
//     sends LinkFilled.
//  3. The injector clones the forks. Each sends a LinkUserfaultfd for its other pages.
//
// Both ends are the same program. [drover/engine/tasks] describes the rest of the restore.
//
// # Shared pages
//
// Equal pages travel once, and the store keeps them once. So the filler knows which anonymous pages a fork has in
// common with its parent: those at the same address and in the same place of the store. It puts them into the parent
// before the forks are cloned. A fork keeps the parent's mapping, and discards all other pages in it.
//
// That happens in the pause, so a move shares at most 32 MiB of the parents' anonymous memory. With `--fill held` it
// shares all of it. Each fork gets its own copy of the rest, and of these pages:
//
//   - its stack, and a mapping whose protection or advice differs from the parent's, or that begins below it;
//   - those that it shares only with other forks, because the parent has changed its own;
//   - those that the parent has touched during the restore.
//
// A fork that stays with CRIU shares nothing, such as one with a request in its queue. So the doctor and the target's
// reservation do not count on any sharing.
