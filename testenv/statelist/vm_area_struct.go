package statelist

var vmAreaStruct = Struct{"vm_area_struct", []Group{
	{Listed, "vm_flags __vm_flags flags", "see VMA_READ_BIT"},
	{Carried, "vm_start vm_end vm_pgoff vm_file vm_ops vm_private_data anon_vma", "CRIU, and drover for the pages"},
	{Carried, "vm_page_prot", "it follows from the flags; image.Misprotected finds where CRIU gets those wrong"},
	{Refused, "vm_userfaultfd_ctx pfnmap_track_ctx", "they need a userfaultfd or a device, which are refused"},
	{Harmless, "vm_policy", "a NUMA policy affects only speed, and the doctor warns of it"},
	{Harmless, "anon_name", "a name that only /proc shows"},
	{Harmless, "swap_readahead_info numab_state", ofHost},
	{Harmless, "vm_mm vm_freeptr vm_lock vm_lock_seq vm_refcnt vm_rcu detached shared anon_vma_chain __vm_anon_pgoff_lo __vm_anon_pgoff_hi", bookkeeping},
}}

// vmFlags has the bits of a mapping's flags. Older kernels have macros for them, which BTF lacks.
var vmFlags = Struct{"VMA_READ_BIT", []Group{
	{Carried, `VMA_READ_BIT VMA_WRITE_BIT VMA_EXEC_BIT VMA_SHARED_BIT VMA_MAYREAD_BIT VMA_MAYWRITE_BIT VMA_MAYEXEC_BIT VMA_MAYSHARE_BIT
		VMA_GROWSDOWN_BIT VMA_STACK_BIT VMA_LOCKED_BIT VMA_SEQ_READ_BIT VMA_RAND_READ_BIT VMA_DONTCOPY_BIT VMA_NORESERVE_BIT VMA_HUGETLB_BIT
		VMA_WIPEONFORK_BIT VMA_DONTDUMP_BIT VMA_HUGEPAGE_BIT VMA_NOHUGEPAGE_BIT VMA_MERGEABLE_BIT VMA_DROPPABLE_BIT VMA_MAYBE_GUARD_BIT
		VMA_SHADOW_STACK_BIT`, byCRIU},
	{Carried, `VMA_PKEY_BIT0_BIT VMA_PKEY_BIT1_BIT VMA_PKEY_BIT2_BIT VMA_PKEY_BIT3_BIT VMA_PKEY_BIT4_BIT VMA_SEALED_BIT VMA_ARM64_BTI_BIT`,
		"package taskstate, which refuses such memory if CRIU cannot read it"},
	{Listed, `VMA_ARCH_1_BIT VMA_ARCH_CLEAR_BIT VMA_HIGH_ARCH_0_BIT VMA_HIGH_ARCH_1_BIT VMA_HIGH_ARCH_2_BIT VMA_HIGH_ARCH_3_BIT
		VMA_HIGH_ARCH_4_BIT VMA_HIGH_ARCH_5_BIT VMA_HIGH_ARCH_6_BIT`, "each architecture has other names for them, which are in this list"},
	{Refused, "VMA_PFNMAP_BIT VMA_IO_BIT VMA_MIXEDMAP_BIT VMA_ALLOW_ANY_UNCACHED_BIT", "they need a device, except in the mappings of the kernel and of an io_uring"},
	{Refused, "VMA_UFFD_MISSING_BIT VMA_UFFD_WP_BIT VMA_UFFD_MINOR_BIT VMA_UFFD_RWP_BIT", "a program's own userfaultfd is refused"},
	{Refused, "VMA_MTE_BIT VMA_MTE_ALLOWED_BIT", "each dump refuses a thread that checks memory tags"},
	{Refused, "VMA_SYNC_BIT", byTaskState},
	{Harmless, "VMA_LOCKONFAULT_BIT", "the memory stays locked, and is populated at once"},
	{Harmless, "VMA_ACCOUNT_BIT VMA_DONTEXPAND_BIT VMA_SOFTDIRTY_BIT", bookkeeping},
	{Harmless, "VMA_SAO_BIT VMA_GROWSUP_BIT VMA_SPARC_ADI_BIT VMA_MAPPED_COPY_BIT", "only other architectures have them"},
}}
