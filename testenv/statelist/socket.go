package statelist

// socketStruct is the part of a socket that a file points to.
var socketStruct = Struct{"socket", []Group{
	{Carried, "state type", "CRIU, or package carry"},
	{Listed, "file sk", "struct file and struct sock"},
	{Carried, "ops", "it follows from the protocol: see sk_protocol and icsk_ulp_ops"},
	{Harmless, "flags wq", "who waits for it; a waiting call is made again"},
}}
