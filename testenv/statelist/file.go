package statelist

// file is an open file. What private_data points to depends on its kind; sockets have lists of their own.
var file = Struct{"file", []Group{
	{Listed, "f_owner f_security", "see fown_struct and lsm_blob_sizes"},
	{Carried, "f_path __f_path f_inode f_mapping f_op f_mode f_pos f_ep", "CRIU and package carry"},
	{Carried, "f_flags f_iocb_flags", "CRIU, except for O_DIRECTORY, which matters only to the open"},
	{Refused, "private_data", "CRIU and engine/criu/repair.go carry the kinds that they know; the doctor and CRIU refuse the others"},
	{Refused, "f_cred", "root opens the copy; package taskstate refuses the files that go by their opener alone, and netlink also checks the sender"},
	{Harmless, "f_wb_err f_sb_err", "they report errors of the source's disk; a move flushes the files on the target"},
	{Harmless, "f_ra", ofHost},
	{Harmless, "f_lock f_pos_lock f_pipe f_version f_count f_ref f_task_work f_llist f_rcuhead f_work f_freeptr", bookkeeping},
}}

// fownStruct says who gets a file's SIGIO and SIGURG.
var fownStruct = Struct{"fown_struct", []Group{
	{Carried, "pid pid_type uid euid cred signum", "CRIU, and engine/criu/owners.go if the owner is a thread"},
	{Harmless, "lock file", bookkeeping},
}}
