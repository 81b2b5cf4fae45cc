package statelist

var mmStruct = Struct{"mm_struct", []Group{
	{Listed, "mm_mt context flags futex", "see vm_area_struct, mm_context_t, MMF_ and futex_mm_data"},
	{Carried, `pgd task_size start_code end_code start_data end_data start_brk brk start_stack arg_start arg_end env_start env_end
		saved_auxv exe_file membarrier_state ioctx_table user_ns`, byCRIU},
	{Carried, "def_flags def_vma_flags", "package taskstate carries MCL_FUTURE, and CRIU PR_SET_THP_DISABLE"},
	{Refused, "mm_users", "the doctor and each dump refuse processes that share their memory"},
	{Refused, "notifier_subscriptions pasid iommu_mm pinned_vm", "they need a device, which is refused, or an io_uring"},
	{Harmless, "mmap_base mmap_legacy_base mmap_compat_base mmap_compat_legacy_base get_unmapped_area", "new mappings get other random addresses"},
	{Harmless, "hiwater_rss hiwater_vm rss_stat hugetlb_usage ksm_merging_pages ksm_rmap_items ksm_zero_pages", statistics},
	{Harmless, "sched_cache_grp numa_next_scan numa_scan_offset numa_scan_seq uprobes_state lru_gen ahead_gaps ahead_count ahead_debt", ofHost},
	{Harmless, `mm_count mm_cid pcpu_cid mm_cid_next_scan pgtables_bytes map_count total_vm locked_vm data_vm exec_vm stack_vm page_table_lock
		mmap_lock mmlist vma_writer_wait mm_lock_seq write_protect_seq arg_lock binfmt ioctx_lock owner tlb_flush_pending
		tlb_flush_batched async_put_work mm_id dup_waited dup_gave_up flexible_array cpu_bitmap futex_unique_id`, bookkeeping},
}}

// mmFlags has the bits of mm_struct.flags. They are macros, which BTF lacks.
var mmFlags = Struct{"MMF_", []Group{
	{Carried, "MMF_DUMPABLE MMF_DISABLE_THP MMF_DISABLE_THP_COMPLETELY", byCRIU},
	{Carried, "MMF_DUMP_FILTER MMF_HAS_MDWE MMF_HAS_MDWE_NO_INHERIT MMF_VM_MERGE_ANY", byTaskState},
	{Harmless, "MMF_DISABLE_THP_EXCEPT_ADVISED", "it becomes MMF_DISABLE_THP_COMPLETELY, which affects only speed"},
	{Harmless, "MMF_TOPDOWN", "new mappings get other addresses"},
	{Harmless, `MMF_VM_MERGEABLE MMF_VM_HUGEPAGE MMF_HUGE_ZERO_PAGE MMF_HAS_UPROBES MMF_RECALC_UPROBES MMF_OOM_SKIP MMF_UNSTABLE
		MMF_OOM_REAP_QUEUED MMF_MULTIPROCESS MMF_HAS_PINNED`, bookkeeping},
}}

var mmContext = Struct{"mm_context_t", []Group{
	{Carried, "vdso vdso_image sigpage flags", byCRIU},
	{Carried, "pkey_allocation_map", "package taskstate, which refuses those of arm64"},
	{Refused, "execute_only_pkey", "package taskstate, unless it is the first key, which the copy takes again"},
	{Refused, "ldt lam_cr3_mask untag_mask", byTaskState},
	{Refused, "perf_rdpmc_allowed", "it needs a descriptor that CRIU refuses"},
	{Harmless, "ctx_id tlb_gen next_trim_cpumask ldt_usr_sem lock global_asid asid_transition id pinned", bookkeeping},
}}

var futexMMData = Struct{"futex_mm_data", []Group{
	{Harmless, "phash", "the size of the table of futexes affects only speed"},
	{Harmless, "unlock unique_id", bookkeeping},
}}
