package statelist

// fownStruct says who gets a file's SIGIO and SIGURG.
var fownStruct = Struct{"fown_struct", []Group{
	{Carried, "pid pid_type uid euid cred signum", "CRIU"},
	{Harmless, "lock file", "the kernel's bookkeeping"},
}}
