package statelist

var cred = Struct{"cred", []Group{
	{Listed, "security", "see lsm_blob_sizes"},
	{Carried, `uid gid suid sgid euid egid fsuid fsgid group_info securebits cap_inheritable cap_permitted cap_effective cap_bset
		cap_ambient`, byCRIU},
	{Carried, "user_ns", "engine/criu/confiner.go for that of a unit; the doctor refuses nested ones"},
	{Refused, "session_keyring process_keyring thread_keyring", "package taskstate refuses keys in them; a copy gets an empty session keyring of its own"},
	{Harmless, "jit_keyring request_key_auth", "they say where a key goes that the kernel requests, or last for one such request"},
	{Harmless, "usage user ucounts non_rcu rcu", bookkeeping},
}}

// lsmBlobs has a field for each kind of object on which security modules keep state.
var lsmBlobs = Struct{"lsm_blob_sizes", []Group{
	{Listed, "lbs_cred lbs_task", "CRIU carries the labels of AppArmor and SELinux; see landlock_cred_security and aa_task_ctx"},
	{Carried, "lbs_file lbs_backing_file lbs_sock lbs_ipc lbs_msg_msg lbs_tun_dev",
		"the modules label the new object, or check it against the task's label at its next use"},
	{Refused, "lbs_key lbs_ib lbs_perf_event lbs_bpf_map lbs_bpf_prog lbs_bpf_token", "the objects are refused"},
	{Harmless, "lbs_inode lbs_superblock lbs_bdev lbs_xattr_count", "they belong to the host's file systems"},
}}

var landlockCred = Struct{"landlock_cred_security", []Group{
	{Refused, "domain domain_exec", byTaskState},
	{Harmless, "log_subdomains_off", "denials of a future sandbox would be logged"},
}}

var appArmorTask = Struct{"aa_task_ctx", []Group{
	{Refused, "onexec previous token", byTaskState},
	{Harmless, "nnp", "AppArmor takes it from the present label, which permits no more than the one that it had"},
	{Harmless, "label_replacement_tw label_replacement_pending", bookkeeping},
}}
