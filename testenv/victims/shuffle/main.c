// shuffle SEED changes its memory in ways that a tracker could miss: it writes, remaps, discards, swaps, forks, changes
// protections and makes huge pages. The seed draws which of these it does, and how often. It has real-time priority and
// sleeps between steps, so that it interrupts a tracker anywhere, also on one CPU.
#define _GNU_SOURCE
#include <fcntl.h>
#include <sched.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#ifndef MADV_COLLAPSE
#define MADV_COLLAPSE 25
#endif

// A block is what one page table maps. Only the first USED pages of each half are touched. One more serves as a spare.
enum { PAGE = 4096, BLOCK = 512 * PAGE, HALF = BLOCK / 2, USED = 12, BLOCKS = 6, RW = PROT_READ | PROT_WRITE };

static char *room;
static uint64_t state;
static long steps_left = -1; // of a child
static int noise;

static uint64_t draw(uint64_t n) {
	state = state * 6364136223846793005u + 1442695040888963407u;
	return (state >> 33) % n;
}

static char *block(int i) { return room + (size_t)i * BLOCK; }
static char *small(void) { return block(BLOCKS) + PAGE; } // a mapping of 2 * USED + 1 pages
static char *any_block(void) { return block(draw(BLOCKS)); }
static char *page_of(char *half) { return half + draw(USED) * PAGE; }
static char *any_page(void) { return page_of(any_block() + draw(2) * HALF); }
static void scribble(char *page) { *(volatile uint64_t *)(page + 8 * draw(PAGE / 8)) = state; }
static void nap(void) { usleep(20 + draw(400)); }
static void map(char *at, size_t size, int how) { mmap(at, size, RW, MAP_PRIVATE | MAP_ANONYMOUS | how, -1, 0); }

// move leaves both ranges mapped, also if the kernel refuses one that spans mappings.
static void move(char *from, char *to, size_t size) {
	mremap(from, size, size, MREMAP_MAYMOVE | MREMAP_FIXED, to);
	map(from, size, MAP_FIXED_NOREPLACE);
	map(to, size, MAP_FIXED_NOREPLACE);
}

static void exchange(char *a, char *b) {
	if (a == b) return;
	mremap(a, BLOCK, BLOCK, MREMAP_MAYMOVE | MREMAP_FIXED, block(BLOCKS + 1));
	mremap(b, BLOCK, BLOCK, MREMAP_MAYMOVE | MREMAP_FIXED, a);
	mremap(block(BLOCKS + 1), BLOCK, BLOCK, MREMAP_MAYMOVE | MREMAP_FIXED, b);
	map(a, BLOCK, MAP_FIXED_NOREPLACE);
	map(b, BLOCK, MAP_FIXED_NOREPLACE);
}

static void write_page(void) { scribble(any_page()); }
static void read_page(void) { (void)*(volatile char *)any_page(); }
static void kernel_writes(void) { (void)!read(noise, any_page(), 16); }
static void discard_page(void) { madvise(any_page(), PAGE, MADV_DONTNEED); }
static void free_pages(void) { madvise(any_page(), 3 * PAGE, MADV_FREE); }
static void swap_out(void) { madvise(any_page(), 3 * PAGE, MADV_PAGEOUT); }
static void replace_page(void) { map(any_page(), PAGE, MAP_FIXED); }
static void move_page(void) { move(any_page(), any_page(), PAGE); }
static void exchange_blocks(void) { exchange(any_block(), any_block()); }

// The kernel mostly hands out the frame that it has just got back.
static void renew_page(void) {
	char *page = any_page();
	madvise(page, PAGE, MADV_DONTNEED);
	scribble(page);
}

static void renew_block(void) {
	char *b = any_block();
	madvise(b, BLOCK, MADV_DONTNEED);
	scribble(page_of(b));
	scribble(page_of(b + HALF));
}

static void exchange_and_back(void) {
	char *a = any_block(), *b = any_block();
	exchange(a, b);
	nap();
	exchange(a, b);
}

// In a mapping that is soft-dirty as a whole, mprotect makes pages writable without setting their bits. The mapping
// loses its mark when it merges with its neighbour. Blocks would not merge with a new page, because they have advice.
static void write_between_merges(void) {
	char *lower = small(), *upper = lower + USED * PAGE;
	mprotect(lower, USED * PAGE, PROT_READ);
	map(upper + USED * PAGE, PAGE, MAP_FIXED);
	mprotect(upper, (USED + 1) * PAGE, PROT_NONE);
	mprotect(upper, (USED + 1) * PAGE, RW);
	scribble(page_of(upper));
	mprotect(lower, USED * PAGE, RW);
}

static void make_huge(void) {
	char *b = any_block();
	if (b >= block(2)) return; // a test reads all of it
	madvise(b, BLOCK, MADV_HUGEPAGE);
	madvise(b, BLOCK, MADV_COLLAPSE);
}

static void fork_child(void) {
	static pid_t child;
	if (steps_left >= 0 || (child > 0 && kill(child, 0) == 0)) return;
	long steps = draw(2000);
	if ((child = fork()) == 0) steps_left = steps, state = ~state;
}

static void (*const kinds[])(void) = {write_page, read_page, kernel_writes, discard_page, free_pages, swap_out, replace_page,
	move_page, exchange_blocks, renew_page, renew_block, exchange_and_back, write_between_merges, make_huge, fork_child};
enum { KINDS = sizeof kinds / sizeof *kinds };

int main(int argc, char **argv) {
	if (argc != 2) return fprintf(stderr, "usage: shuffle SEED\n"), 2;
	state = strtoull(argv[1], 0, 10);
	for (int i = 0; i < 3; i++) state ^= draw(1u << 31) << 16;
	noise = open("/dev/urandom", O_RDONLY);
	signal(SIGCHLD, SIG_IGN);
	// Nothing else maps memory here afterwards, so the addresses around the blocks stay free.
	char *reserved = mmap(0, (BLOCKS + 4) * (size_t)BLOCK, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	if (reserved == MAP_FAILED || noise < 0) return perror("shuffle"), 1;
	room = reserved + BLOCK - (uintptr_t)reserved % BLOCK;
	int huge = draw(3);
	for (int i = 0; i < BLOCKS; i++) {
		map(block(i), BLOCK, MAP_FIXED);
		if (i >= huge) madvise(block(i), BLOCK, MADV_NOHUGEPAGE);
		else madvise(block(i), BLOCK, MADV_HUGEPAGE);
		for (int page = 0; page < 2 * USED; page++) scribble(block(i) + page % 2 * HALF + page / 2 * PAGE);
	}
	map(small(), (2 * USED + 1) * PAGE, MAP_FIXED);
	for (int page = 0; page < 2 * USED; page++) scribble(small() + page * PAGE);

	// A few kinds at a time, because one that changes much would hide the faults of others.
	int chosen[4], n = 1 + draw(4), calm = 1 << draw(6);
	for (int i = 0; i < n; i++) chosen[i] = draw(KINDS);
	printf("kinds");
	for (int i = 0; i < n; i++) printf(" %d", chosen[i]);
	printf(", one step in %d, %d huge\n", calm, huge);
	fflush(stdout);
	if (sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 1})) return perror("shuffle: take priority"), 1;
	while (steps_left < 0 || steps_left-- > 1) {
		if (nap(), draw(calm) == 0) kinds[chosen[draw(n)]]();
	}
	return 0;
}
