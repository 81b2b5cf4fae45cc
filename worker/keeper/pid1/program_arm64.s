#include "go_asm.h"
#include "textflag.h"

// The program that Program returns, as in program_amd64.s. At its start 0(RSP) is argc, 8(RSP) argv[0] and 16(RSP) argv[1].
//
//	R19  the command's pid
//	R20  a signal, or the status that the command has ended with
//	R21  what wait4 returned
//	R22  how many more messages are copied in this turn
TEXT program<>(SB), NOSPLIT|NOFRAME, $0
	MOVD	16(RSP), R1
	MOVD	$0, R19
	MOVD	$10, R2
digit:
	MOVBU.P	1(R1), R0
	SUBSW	$48, R0, R0
	BLO	known                     // the 0 at the end
	MULW	R2, R19, R19
	ADDW	R0, R19, R19
	B	digit
known:
	MOVD	$const_own, R0
	MVN	R0, R0
	MOVD	R0, 0(RSP)

reap:                                     // wait4(-1, &status, WNOHANG, NULL)
	MOVD	$260, R8
	MOVD	$-1, R0
	ADD	$8, RSP, R1
	MOVD	$1, R2
	MOVD	$0, R3
	SVC
	MOVW	R0, R21
	MOVD	$const_messagesInTurn, R22
	CMPW	R19, R0
	BEQ	message
	CMPW	$0, R0
	BGT	reap

message:
	SUBS	$1, R22, R22
	BLT	copied
	MOVD	$207, R8                  // recvfrom(LogFD, buffer, size, MSG_DONTWAIT, NULL, NULL)
	MOVD	$const_LogFD, R0
	SUB	$const_messageRoom, RSP, R1
	MOVD	$(const_messageRoom-1), R2
	MOVD	$0x40, R3
	MOVD	$0, R4
	MOVD	$0, R5
	SVC
	CMP	$0, R0
	BLT	copied
	BEQ	message
	MOVD	R0, R2                    // sendto(LogFD, buffer, length, MSG_DONTWAIT, &journal, size)
	SUB	$const_journalSize, R1, R4
	MOVD	$const_journal0, R0
	MOVD	R0, 0(R4)
	MOVD	$const_journal1, R0
	MOVD	R0, 8(R4)
	MOVD	$const_journal2, R0
	MOVD	R0, 16(R4)
	MOVD	$const_journal3, R0
	MOVD	R0, 24(R4)
	MOVD	$const_journalSize, R5
	MOVD	$const_LogFD, R0
	MOVD	$206, R8
	SVC
	MOVD	R2, R0
	SUB	$1, R0, R2                // the sender may end it with a newline or a zero
	MOVBU	(R1)(R2), R3
	CMP	$10, R3
	BLS	line
	MOVD	R0, R2
line:
	MOVD	$10, R3
	MOVB	R3, (R1)(R2)
	ADD	$1, R2, R2                // write(2, buffer, length)
	MOVD	$2, R0
	MOVD	$64, R8
	SVC
	B	message
copied:
	CMPW	R19, R21
	BEQ	ended

	MOVD	$137, R8                  // rt_sigtimedwait(&signals, NULL, NULL, 8)
	MOVD	RSP, R0
	MOVD	$0, R1
	MOVD	$0, R2
	MOVD	$8, R3
	SVC
	MOVW	R0, R20
	CMPW	$0, R20
	BLE	reap                      // interrupted, by a dump for example
	CMPW	$17, R20                  // SIGCHLD
	BEQ	reap
	MOVD	$129, R8                  // kill(command, signal)
	MOVD	R19, R0
	MOVD	R20, R1
	SVC
	B	reap

ended:
	MOVWU	8(RSP), R20
	ANDSW	$0x7f, R20, R0
	BNE	killed
	LSRW	$8, R20, R0
	B	exit
killed:
	ADDW	$128, R0, R20
	MOVD	$const_killed, R0         // prctl(PR_SET_NAME, "killed")
	MOVD	R0, 0(RSP)
	MOVD	$167, R8
	MOVD	$15, R0
	MOVD	RSP, R1
	SVC
	MOVD	R20, R0
exit:
	MOVD	$94, R8                   // exit_group(code)
	SVC
	BRK
TEXT programEnd<>(SB), NOSPLIT|NOFRAME, $0
	RET

DATA	·code+0(SB)/8, $program<>(SB)
GLOBL	·code(SB), NOPTR|RODATA, $8
DATA	·codeEnd+0(SB)/8, $programEnd<>(SB)
GLOBL	·codeEnd(SB), NOPTR|RODATA, $8
