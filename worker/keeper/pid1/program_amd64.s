#include "go_asm.h"
#include "textflag.h"

// The program that Program returns. It uses no address but the stack's: at its start 0(SP) is argc, 8(SP) argv[0] and 16(SP) argv[1], the
// command's pid in decimal. argc and argv[0] make room for the signals waited for and for a wait status.
//
//	BX   the command's pid
//	R12  a signal, or the status that the command has ended with
//	R13  what wait4 returned
//	R14  how many more messages are copied in this turn
TEXT program<>(SB), NOSPLIT|NOFRAME, $0
	MOVQ	16(SP), SI
	XORL	BX, BX
digit:
	MOVBLZX	(SI), AX
	INCQ	SI
	SUBL	$'0', AX
	JCS	known                     // the 0 at the end
	IMULL	$10, BX
	ADDL	AX, BX
	JMP	digit
known:
	MOVQ	$const_own, AX
	NOTQ	AX
	MOVQ	AX, 0(SP)

reap:                                     // wait4(-1, &status, WNOHANG, NULL)
	MOVL	$61, AX
	MOVQ	$-1, DI
	LEAQ	8(SP), SI
	MOVL	$1, DX
	XORL	R10, R10
	SYSCALL
	MOVL	AX, R13
	MOVL	$const_messagesInTurn, R14
	CMPL	AX, BX
	JEQ	message
	CMPL	AX, $0
	JGT	reap

message:
	DECL	R14
	JLT	copied
	MOVL	$45, AX                   // recvfrom(LogFD, buffer, size, MSG_DONTWAIT, NULL, NULL)
	MOVL	$const_LogFD, DI
	MOVQ	SP, SI
	SUBQ	$const_messageRoom, SI
	MOVL	$(const_messageRoom-1), DX
	MOVL	$0x40, R10
	XORL	R8, R8
	XORL	R9, R9
	SYSCALL
	CMPQ	AX, $0
	JLT	copied
	JEQ	message
	MOVQ	AX, DX                    // sendto(LogFD, buffer, length, MSG_DONTWAIT, &journal, size)
	LEAQ	-const_journalSize(SI), R8
	MOVQ	$const_journal0, AX
	MOVQ	AX, 0(R8)
	MOVQ	$const_journal1, AX
	MOVQ	AX, 8(R8)
	MOVQ	$const_journal2, AX
	MOVQ	AX, 16(R8)
	MOVQ	$const_journal3, AX
	MOVQ	AX, 24(R8)
	MOVL	$const_journalSize, R9
	MOVL	$44, AX
	SYSCALL
	MOVQ	DX, AX
	CMPB	-1(SI)(AX*1), $10         // the sender may end it with a newline or a zero
	JHI	line
	DECQ	AX
line:
	MOVB	$10, (SI)(AX*1)
	LEAQ	1(AX), DX                 // write(2, buffer, length)
	MOVL	$2, DI
	MOVL	$1, AX
	SYSCALL
	JMP	message
copied:
	CMPL	R13, BX
	JEQ	ended

	MOVL	$128, AX                  // rt_sigtimedwait(&signals, NULL, NULL, 8)
	MOVQ	SP, DI
	XORL	SI, SI
	XORL	DX, DX
	MOVL	$8, R10
	SYSCALL
	MOVL	AX, R12
	CMPL	R12, $0
	JLE	reap                      // interrupted, by a dump for example
	CMPL	R12, $17                  // SIGCHLD
	JEQ	reap
	MOVL	$62, AX                   // kill(command, signal)
	MOVL	BX, DI
	MOVL	R12, SI
	SYSCALL
	JMP	reap

ended:
	MOVL	8(SP), R12
	MOVL	R12, DI
	ANDL	$0x7f, DI
	JNE	killed
	SHRL	$8, R12
	MOVL	R12, DI
	JMP	exit
killed:
	MOVL	DI, R12
	MOVQ	$const_killed, AX         // prctl(PR_SET_NAME, "killed")
	MOVQ	AX, 0(SP)
	MOVL	$157, AX
	MOVL	$15, DI
	MOVQ	SP, SI
	SYSCALL
	LEAL	128(R12), DI
exit:
	MOVL	$231, AX                  // exit_group(code)
	SYSCALL
	INT	$3
TEXT programEnd<>(SB), NOSPLIT|NOFRAME, $0
	RET

DATA	·code+0(SB)/8, $program<>(SB)
GLOBL	·code(SB), NOPTR|RODATA, $8
DATA	·codeEnd+0(SB)/8, $programEnd<>(SB)
GLOBL	·codeEnd(SB), NOPTR|RODATA, $8
