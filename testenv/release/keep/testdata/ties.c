// A tree of one process that takes hold of what its arguments name, and then sleeps:
//   map PATH    maps a file
//   write PATH  maps it for writing
//   segment KEY attaches System V memory, whose key is the argument's first letter
//   serve PATH  accepts one connection on a unix socket
//   call PATH   connects to one, and sends a word
//   queue NAME  opens a POSIX message queue, and sends a word
//   ipc KEY     raises a System V semaphore
//   terminal PATH  opens the master of a pseudo-terminal
//   database PATH  opens a file as SQLite does
static long call(long number, long a, long b, long c, long d, long e)
{
	register long r10 __asm__("r10") = d, r8 __asm__("r8") = e, r9 __asm__("r9") = 0;
	long result;
	__asm__ volatile("syscall" : "=a"(result) : "0"(number), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9) : "rcx", "r11", "memory");
	if (result < 0 && result > -4096 && number != 35)
		call(60, -result, 0, 0, 0, 0); // exit
	return result;
}

static struct {
	short family;
	char path[108];
} address = {1, ""};

static long unix_socket(const char *path)
{
	for (int i = 0; (address.path[i] = path[i]); i++)
		;
	return call(41, 1, 1, 0, 0, 0);
}

__attribute__((used)) static void run(char **stack)
{
	for (char **arg = stack + 2; *arg; arg += 2) {
		long fd;
		if (arg[0][0] == 'm') {
			call(9, 0, 4096, 1, 1, call(2, (long)arg[1], 0, 0, 0, 0)); // mmap, open
		} else if (arg[0][0] == 'w') {
			call(9, 0, 4096, 3, 1, call(2, (long)arg[1], 2, 0, 0, 0));
		} else if (arg[0][0] == 'c') {
			fd = unix_socket(arg[1]);
			call(42, fd, (long)&address, sizeof address, 0, 0); // connect
			call(1, fd, (long)"word", 4, 0, 0);                 // write
		} else if (arg[0][0] == 'q') {
			call(242, call(240, (long)arg[1], 0102, 0600, 0, 0), (long)"word", 4, 0, 0); // mq_timedsend, mq_open
		} else if (arg[0][0] == 'i') {
			short up[3] = {0, 1, 0};
			call(65, call(64, arg[1][0], 1, 01600, 0, 0), (long)up, 1, 0, 0); // semop, semget
		} else if (arg[0][0] == 't') {
			call(2, (long)arg[1], 0402, 0, 0, 0); // open with O_NOCTTY
		} else if (arg[0][0] == 'd') {
			call(2, (long)arg[1], 02400002, 0, 0, 0); // open with O_CLOEXEC and O_NOFOLLOW
		} else if (arg[0][2] == 'g') {
			*(char *)call(30, call(29, arg[1][0], 4096, 01600, 0, 0), 0, 0, 0, 0) = 1; // shmat, shmget
		} else {
			fd = unix_socket(arg[1]);
			call(49, fd, (long)&address, sizeof address, 0, 0); // bind
			call(50, fd, 1, 0, 0, 0);                           // listen
			call(43, fd, 0, 0, 0, 0);                           // accept
		}
	}
	for (;;) {
		long pause[2] = {0, 100000000};
		call(35, (long)pause, 0, 0, 0, 0); // nanosleep
	}
}

__asm__(".globl _start\n_start: mov %rsp, %rdi\n call run");
