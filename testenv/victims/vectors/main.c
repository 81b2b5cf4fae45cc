/* An arm64 program whose threads keep patterns in all their registers, and notice if one changes.
 *
 * The first thread and a second one hold values in the SVE registers while they spin through indirect branches. x0 looks like a
 * restart code meanwhile, and the return address is signed. The second thread has vectors of 128 bits, and passes a tagged address to
 * the kernel. A third one prints the counts as JSON, and ends the program at SIGTERM.
 *
 * BTI guards the vdso, where the injector makes its calls, and the first executable mapping, where CRIU does. With an argument that
 * mapping is shared instead, so a dump must add a page for CRIU's code. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

enum { LONGEST = 256, SPINS = 200000, GENERAL = 14 };

/* general has x0 and x5 to x17. vectors has z0 to z31, then p0 to p15 and ffr, each as long as the thread's registers are. */
struct state { uint64_t general[GENERAL]; unsigned char vectors[32 * LONGEST + 17 * LONGEST / 8]; };

/* Loads the registers from one state, spins, and stores them in another. */
void hold(const struct state *from, struct state *to, long spins);
#define ALL_Z "0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15,16,17,18,19,20,21,22,23,24,25,26,27,28,29,30,31"
#define ALL_P "0,1,2,3,4,5,6,7,8,9,10,11,12,13,14,15"
__asm__(".arch armv8.5-a+sve\n.text\n.globl hold\nhold:\n"
	"paciasp\n stp d8, d9, [sp, #-64]!\n stp d10, d11, [sp, #16]\n stp d12, d13, [sp, #32]\n stp d14, d15, [sp, #48]\n"
	"mov x3, x0\n add x4, x3, #112\n"
	".irp n," ALL_Z "\n ldr z\\n, [x4, #\\n, mul vl]\n .endr\n"
	"addvl x4, x4, #16\n addvl x4, x4, #16\n ldr p0, [x4, #16, mul vl]\n wrffr p0.b\n"
	".irp n," ALL_P "\n ldr p\\n, [x4, #\\n, mul vl]\n .endr\n"
	"ldp x0, x5, [x3]\n ldp x6, x7, [x3, #16]\n ldp x8, x9, [x3, #32]\n ldp x10, x11, [x3, #48]\n"
	"ldp x12, x13, [x3, #64]\n ldp x14, x15, [x3, #80]\n ldp x16, x17, [x3, #96]\n"
	"adr x3, 1f\n"
	"1: bti j\n subs x2, x2, #1\n b.eq 2f\n br x3\n"
	"2: stp x0, x5, [x1]\n stp x6, x7, [x1, #16]\n stp x8, x9, [x1, #32]\n stp x10, x11, [x1, #48]\n"
	"stp x12, x13, [x1, #64]\n stp x14, x15, [x1, #80]\n stp x16, x17, [x1, #96]\n add x4, x1, #112\n"
	".irp n," ALL_Z "\n str z\\n, [x4, #\\n, mul vl]\n .endr\n"
	"addvl x4, x4, #16\n addvl x4, x4, #16\n"
	".irp n," ALL_P "\n str p\\n, [x4, #\\n, mul vl]\n .endr\n"
	"rdffr p0.b\n str p0, [x4, #16, mul vl]\n"
	"ldp d10, d11, [sp, #16]\n ldp d12, d13, [sp, #32]\n ldp d14, d15, [sp, #48]\n ldp d8, d9, [sp], #64\n autiasp\n ret\n");

static _Atomic unsigned long turns[2], faults;
static __thread volatile long self;

static void fault(long thread, const char *what) {
	if (faults++ < 10) dprintf(1, "thread %ld has lost %s\n", thread, what);
}

static int vector_length(void) { return prctl(PR_SVE_GET_VL) & PR_SVE_VL_LEN_MASK; }

static void *work(void *arg) {
	long thread = self = (long)arg;
	struct state from, to;
	if (thread == 1 && (prctl(PR_SVE_SET_VL, 16) < 0 || prctl(PR_SET_TAGGED_ADDR_CTRL, PR_TAGGED_ADDR_ENABLE, 0, 0, 0) < 0)) abort();
	int length = vector_length(), used = 32 * length + 17 * length / 8, zero = open("/dev/zero", O_RDONLY);
	for (unsigned seed = thread;; turns[thread]++) {
		for (int i = 0; i < GENERAL; i++) from.general[i] = (uint64_t)rand_r(&seed) << 32 | rand_r(&seed);
		from.general[0] = -512;
		for (int i = 0; i < used; i++) from.vectors[i] = rand_r(&seed);
		memset(from.vectors + used - length / 8, 0, length / 8);
		from.vectors[used - length / 8] = 0x7f; /* ffr takes only a run of ones */
		hold(&from, &to, SPINS);
		if (memcmp(from.general, to.general, sizeof to.general)) fault(thread, "a general register");
		if (memcmp(from.vectors, to.vectors, used)) fault(thread, "a vector register");
		if (vector_length() != length) fault(thread, "its vector length");
		if (self != thread) fault(thread, "its thread pointer");
		if (thread == 1 && read(zero, (void *)((uintptr_t)&to | 0x5aUL << 56), 1) != 1) fault(thread, "its tagged addresses");
	}
}

/* Prints a line whenever both threads have made a turn. */
static void *report(void *signals) {
	for (unsigned long seen[2] = {0};;) {
		int ends = sigtimedwait(signals, 0, &(struct timespec){0, 2000000}) == SIGTERM;
		if (ends || (turns[0] > seen[0] && turns[1] > seen[1])) {
			seen[0] = turns[0], seen[1] = turns[1];
			dprintf(1, "{\"turns\":%lu,\"faults\":%lu}\n", seen[0] + seen[1], faults);
		}
		if (ends) exit(0);
	}
}

static int guard_vdso(void) {
	char line[256];
	unsigned long start, end;
	FILE *maps = fopen("/proc/self/maps", "r");
	while (fgets(line, sizeof line, maps) && !strstr(line, "[vdso]")) {}
	fclose(maps);
	return sscanf(line, "%lx-%lx", &start, &end) == 2 && !mprotect((void *)start, end - start, PROT_READ | PROT_EXEC | PROT_BTI);
}

int main(int argc, char **argv) {
	static sigset_t term;
	pthread_t thread;
	if (vector_length() <= 16) return dprintf(1, "this needs SVE registers of more than 128 bits\n"), 1;
	int flags = (argc > 1 ? MAP_SHARED : MAP_PRIVATE) | MAP_ANONYMOUS | MAP_FIXED_NOREPLACE;
	if (mmap((void *)(1 << 20), 1 << 16, PROT_READ | PROT_EXEC | PROT_BTI, flags, -1, 0) == MAP_FAILED || !guard_vdso()) return dprintf(1, "this needs BTI\n"), 1;
	sigaddset(&term, SIGTERM);
	sigprocmask(SIG_BLOCK, &term, 0);
	pthread_create(&thread, 0, work, (void *)1);
	pthread_create(&thread, 0, report, &term);
	work(0);
}
