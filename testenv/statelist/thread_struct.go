package statelist

// threadStruct has what a thread's state is to the processor, on x86-64 and on arm64.
var threadStruct = Struct{"thread_struct", []Group{
	{Listed, "fpu", "see its list"},
	{Carried, "tls_array es ds fsindex gsindex fsbase gsbase pkru uw keys_user", byCRIU},
	{Carried, "features features_locked shstk", "CRIU carries shadow stacks"},
	{Carried, "fp_type sve_state vl vl_onexec", "engine/criu/registers.go"},
	{Refused, "io_bitmap iopl_emul", byTaskState},
	{Refused, "por_el0", "package taskstate refuses the protection keys of arm64"},
	{Refused, "sme_state svcr tpidr2_el0 mte_ctrl sctlr_user",
		"each dump refuses SME and checks of memory tags; CRIU carries which keys for pointer authentication are on"},
	{Refused, "ptrace_bps virtual_dr6 ptrace_dr7 debug", "only a tracer sets them"},
	{Harmless, "cr2 trap_nr error_code fault_address fault_code", "a dump is repeated while a fault's signal is pending"},
	{Harmless, "sp iopl_warn cpu_context fpsimd_cpu kernel_fpsimd_state kernel_fpsimd_cpu keys_kernel", bookkeeping},
}}

// fpu has the vector registers of x86-64, and which of them a process may use.
var fpu = Struct{"fpu", []Group{
	{Carried, "fpstate __task_fpstate __fpstate", byCRIU},
	{Refused, "perm", "package taskstate refuses the permission for AMX, whose registers CRIU loses"},
	{Harmless, "guest_perm", "it matters only with /dev/kvm, which is refused"},
	{Harmless, "last_cpu avx512_timestamp", bookkeeping},
}}
